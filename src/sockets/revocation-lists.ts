/** Reads certificate revocation lists (RFC 5280, section 5.1), for which Node has no API. */
import { constants, type KeyObject, verify, type X509Certificate } from 'node:crypto';

const INTEGER = 0x02;
const UTC_TIME = 0x17;
const GENERALIZED_TIME = 0x18;
const SEQUENCE = 0x30;
/** EdDSA takes none. */
const DIGESTS = ['sha256', 'sha384', 'sha512', 'sha1', null];
const PADDINGS = [constants.RSA_PKCS1_PADDING, constants.RSA_PKCS1_PSS_PADDING];

interface Element {
  readonly tag: number;
  readonly content: Buffer;
  /** With the tag and the length. */
  readonly encoded: Buffer;
}

/** Names and serial numbers are their DER content in hexadecimal. */
export interface RevocationList {
  readonly issuer: string;
  /** `nextUpdate`, after which every client of the issuer is refused. */
  readonly expiry: Date | null;
  readonly serials: ReadonlySet<string>;
  isSignedBy(key: KeyObject): boolean;
}

/** Throws if OpenSSL cannot parse the list. */
export function parseRevocationList(pem: string): RevocationList {
  process.getBuiltinModule('node:tls').createSecureContext({ ca: [], crl: pem });
  const der = Buffer.from(pem.replace(/-----[^-]+-----/g, ''), 'base64');
  const [, issuer, entries] = signedFields(der, SEQUENCE);
  const [, nextUpdate] = signedFields(der, UTC_TIME, GENERALIZED_TIME);
  const serials = entries && elementsOf(entries.content).map(({ content }) => firstOf(content).toString('hex'));
  return {
    issuer: hexOf(issuer!),
    expiry: nextUpdate === undefined ? null : dateOf(nextUpdate),
    serials: new Set(serials),
    isSignedBy: (key) => hasSignatureOf(der, key),
  };
}

/** Returns the values by which a revocation list refers to a certificate. */
export function identityOf({ raw }: Pick<X509Certificate, 'raw'>): Record<'issuer' | 'subject' | 'serial', string> {
  const [serial, _algorithm, issuer, _validity, subject] = signedFields(raw, INTEGER, SEQUENCE);
  return { issuer: hexOf(issuer!), subject: hexOf(subject!), serial: hexOf(serial!) };
}

/** Tries the usual algorithms, because Node cannot take one by its identifier. */
function hasSignatureOf(der: Buffer, key: KeyObject): boolean {
  const [signed, _algorithm, bits] = elementsOf(firstOf(der));
  const matches = (digest: string | null, padding: number) => {
    try {
      return verify(digest, signed!.encoded, { key, padding }, bits!.content.subarray(1));
    } catch {
      // The algorithm does not suit the key.
      return false;
    }
  };
  return PADDINGS.some((padding) => DIGESTS.some((digest) => matches(digest, padding)));
}

const hexOf = ({ content }: Element) => content.toString('hex');
const firstOf = (bytes: Buffer) => elementsOf(bytes)[0]?.content ?? bytes;

function signedFields(der: Buffer, ...tags: number[]): Element[] {
  return elementsOf(firstOf(firstOf(der))).filter(({ tag }) => tags.includes(tag));
}

function dateOf({ tag, content }: Element): Date | null {
  const text = content.toString('latin1');
  const century = tag === GENERALIZED_TIME ? '' : text < '50' ? '20' : '19';
  const date = new Date((century + text).replace(/^(....)(..)(..)(..)(..)/, '$1-$2-$3T$4:$5:'));
  return Number.isNaN(date.getTime()) ? null : date;
}

/** A DER element is a tag, a length and the content. A first length byte above 127 counts the bytes of the length. */
function elementsOf(bytes: Buffer) {
  const elements: Element[] = [];
  for (let offset = 0; offset + 1 < bytes.length; ) {
    const first = bytes[offset + 1]!;
    const start = offset + 2 + Math.max(0, first - 128);
    const length = first < 128 ? first : bytes.subarray(offset + 2, start).reduce((sum, byte) => 256 * sum + byte, 0);
    const end = start + length;
    elements.push({ tag: bytes[offset]!, content: bytes.subarray(start, end), encoded: bytes.subarray(offset, end) });
    offset = end;
  }
  return elements;
}
