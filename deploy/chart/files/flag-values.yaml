# The syntax of the values of flags, by their placeholders in flags.yaml. The chart doesn't check other values.
boolean: {must: be true or false, pattern: '[01tTfF]|true|True|TRUE|false|False|FALSE'}
duration: {must: be a time such as 30s, pattern: '[+-]?(0|([0-9.]+(ns|us|µs|μs|ms|s|m|h))+)'}
format: {must: be text or json, pattern: 'text|json'}
frames: {must: 'be at least 5, or 0', pattern: '[+-]?0+|\+?0*([5-9]|[1-9][0-9]+)'}
level: {must: 'be debug, info, warn or error', pattern: '(?i:debug|info|warn|error)([+-][0-9]+)?'}
lines: {must: be at least 1, pattern: '\+?0*[1-9][0-9]*'}
mode: {must: 'be off, auto or all', pattern: '|off|auto|all'}
number: {must: be a whole number, pattern: '[+-]?([0-9][0-9_]*|0[bBoOxX][0-9a-fA-F_]+)'}
