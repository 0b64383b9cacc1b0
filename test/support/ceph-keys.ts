/** Well-formed Ceph keys that no cluster accepts: the type, a time of zero, the length and the secret. */
function keyOf(type: number, secretBytes: number): string {
  const header = Buffer.alloc(12);
  header.writeUInt16LE(type);
  header.writeUInt16LE(secretBytes, 10);
  return Buffer.concat([header, Buffer.alloc(secretBytes, 7)]).toString('base64');
}

export const AES_KEY = keyOf(1, 16);
export const AES256K_KEY = keyOf(2, 32);
