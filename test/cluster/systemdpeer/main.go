// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Command systemdpeer stands in for systemd's D-Bus socket on a test node, and answers every call with an empty reply.
// With network segmentation, ovnkube-node subscribes there to kubelet's restarts, and exits if it can't.
package main

import (
	"bufio"
	"encoding/binary"
	"io"
	"log"
	"net"
	"strings"
)

func main() {
	listener, err := net.Listen("unix", "/run/systemd/private")
	if err != nil {
		log.Fatal(err)
	}
	for {
		conn, err := listener.Accept()
		if err != nil {
			log.Fatal(err)
		}
		go func() { log.Print(serve(conn)) }()
	}
}

// serve answers a client, and returns the error that has ended the connection.
func serve(conn net.Conn) error {
	defer conn.Close()
	in := bufio.NewReader(conn)
	err := authenticate(in, conn)
	for err == nil {
		err = answer(in, conn)
	}
	return err
}

// authenticate accepts any client that uses the mechanism EXTERNAL.
func authenticate(in *bufio.Reader, out io.Writer) error {
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return err
		}
		reply := "ERROR"
		switch command := strings.Trim(line, "\x00\r\n"); {
		case command == "BEGIN":
			return nil
		case command == "AUTH":
			reply = "REJECTED EXTERNAL"
		case strings.HasPrefix(command, "AUTH EXTERNAL"):
			reply = "OK " + strings.Repeat("0", 32)
		}
		if _, err := io.WriteString(out, reply+"\r\n"); err != nil {
			return err
		}
	}
}

// A header is the fixed part of a message. The fields follow, padded to eight bytes, and then the body.
type header struct {
	ByteOrder, Type, Flags, Version  byte
	BodyLength, Serial, FieldsLength uint32
}

// answer reads a method call of a little-endian client, and writes a reply without a body.
func answer(in *bufio.Reader, out io.Writer) error {
	const methodReturn, replySerial = 2, 5
	var call header
	if err := binary.Read(in, binary.LittleEndian, &call); err != nil {
		return err
	}
	if _, err := in.Discard(int((call.FieldsLength+7)&^7 + call.BodyLength)); err != nil {
		return err
	}
	return binary.Write(out, binary.LittleEndian, struct {
		Header           header
		CodeAndSignature [4]byte
		Value            uint32
	}{
		header{ByteOrder: 'l', Type: methodReturn, Version: 1, Serial: call.Serial, FieldsLength: 8},
		[4]byte{replySerial, 1, 'u', 0},
		call.Serial,
	})
}
