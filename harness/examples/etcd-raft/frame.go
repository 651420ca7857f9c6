package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
)

// A frame is the unit of the write-ahead log and of the network: a length, a payload, and a checksum of both.

const lengthSize, checksumSize = 4, 4

func appendFrame(buffer, payload []byte) []byte {
	start := len(buffer)
	buffer = binary.LittleEndian.AppendUint32(buffer, uint32(len(payload)))
	buffer = append(buffer, payload...)
	return binary.LittleEndian.AppendUint32(buffer, crc32.ChecksumIEEE(buffer[start:]))
}

// readFrame returns the next payload, or an error if the frame is incomplete or damaged.
func readFrame(in io.Reader) ([]byte, error) {
	// The buffer grows with the data, so a damaged length allocates nothing.
	var frame bytes.Buffer
	if _, err := io.CopyN(&frame, in, lengthSize); err != nil {
		return nil, err
	}
	length := int64(binary.LittleEndian.Uint32(frame.Bytes()))
	if _, err := io.CopyN(&frame, in, length+checksumSize); err != nil {
		return nil, err
	}

	checked, sum := frame.Bytes()[:lengthSize+length], frame.Bytes()[lengthSize+length:]
	if crc32.ChecksumIEEE(checked) != binary.LittleEndian.Uint32(sum) {
		return nil, errors.New("the frame's checksum is wrong")
	}
	return checked[lengthSize:], nil
}
