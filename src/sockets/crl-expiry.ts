/** Reads the expiry of a certificate revocation list, for which Node has no API. After it, every client is refused. */

const UTC_TIME = 0x17;
const GENERALIZED_TIME = 0x18;

/** Returns `nextUpdate` (RFC 5280, section 5.1), or null if there is none. OpenSSL must have accepted the list. */
export function crlExpiry(pem: string): Date | null {
  const der = Buffer.from(pem.replace(/-----[^-]+-----/g, ''), 'base64');
  const firstOf = (bytes: Buffer) => elementsOf(bytes)[0]?.content ?? bytes;
  const fields = elementsOf(firstOf(firstOf(der)));
  const [, nextUpdate] = fields.filter(({ tag }) => tag === UTC_TIME || tag === GENERALIZED_TIME);
  if (nextUpdate === undefined) return null;
  const text = nextUpdate.content.toString('latin1');
  const century = nextUpdate.tag === GENERALIZED_TIME ? '' : text < '50' ? '20' : '19';
  const date = new Date((century + text).replace(/^(....)(..)(..)(..)(..)/, '$1-$2-$3T$4:$5:'));
  return Number.isNaN(date.getTime()) ? null : date;
}

/** A DER element is a tag, a length and the content. A first length byte above 127 counts the bytes of the length. */
function elementsOf(bytes: Buffer) {
  const elements: { tag: number; content: Buffer }[] = [];
  for (let offset = 0; offset + 1 < bytes.length; ) {
    const first = bytes[offset + 1]!;
    const start = offset + 2 + Math.max(0, first - 128);
    const length = first < 128 ? first : bytes.subarray(offset + 2, start).reduce((sum, byte) => 256 * sum + byte, 0);
    elements.push({ tag: bytes[offset]!, content: bytes.subarray(start, start + length) });
    offset = start + length;
  }
  return elements;
}
