/**
 * The pipelined TCP protocol of the benchmark's key-value service. A frame has a u32 length and a u32 request number. A
 * request continues with a u16 key length, the key and the value. A response has only the number.
 */
export const REPLY_BYTES = 8;

export function encodePut(number: number, key: string, value: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(10 + key.length + value.byteLength);
  frame.writeUInt32BE(frame.byteLength - 4, 0);
  frame.writeUInt32BE(number, 4);
  frame.writeUInt16BE(key.length, 8);
  frame.write(key, 10, 'latin1');
  frame.set(value, 10 + key.length);
  return frame;
}

/** Splits a byte stream into frames. Each frame is a view of a buffer that is never modified. */
export function frames(take: (number: number, body: Buffer) => void): (piece: Buffer) => void {
  let rest: Buffer = Buffer.alloc(0);
  return (piece) => {
    const bytes = rest.byteLength === 0 ? piece : Buffer.concat([rest, piece]);
    let at = 0;
    while (bytes.byteLength - at >= 8) {
      const end = at + 4 + bytes.readUInt32BE(at);
      if (end > bytes.byteLength) break;
      take(bytes.readUInt32BE(at + 4), bytes.subarray(at + 8, end));
      at = end;
    }
    rest = bytes.subarray(at);
  };
}
