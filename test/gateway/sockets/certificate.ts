/**
 * Creates a self-signed certificate for 127.0.0.1 without the `openssl` program, which the fast tier cannot rely on.
 */
import { generateKeyPairSync, sign, X509Certificate } from 'node:crypto';

const [SEQUENCE, SET, INTEGER, BIT_STRING, OCTET_STRING, OID, UTF8_STRING, UTC_TIME] = [
  0x30, 0x31, 0x02, 0x03, 0x04, 0x06, 0x0c, 0x17,
];
const [VERSION, EXTENSIONS, IP_ADDRESS] = [0xa0, 0xa3, 0x87];

/** One DER element of up to 255 bytes. */
function der(tag: number, ...parts: Uint8Array[]): Buffer {
  const content = Buffer.concat(parts);
  return Buffer.concat([Buffer.from([tag, ...(content.byteLength < 128 ? [] : [0x81]), content.byteLength]), content]);
}

export function selfSignedCertificate(): { cert: string; key: string } {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  const ed25519 = der(SEQUENCE, der(OID, Buffer.of(43, 101, 112)));
  const commonName = der(
    SEQUENCE,
    der(SET, der(SEQUENCE, der(OID, Buffer.of(85, 4, 3)), der(UTF8_STRING, Buffer.from('test')))),
  );
  const altName = der(
    SEQUENCE,
    der(OID, Buffer.of(85, 29, 17)),
    der(OCTET_STRING, der(SEQUENCE, der(IP_ADDRESS, Buffer.of(127, 0, 0, 1)))),
  );
  const signed = der(
    SEQUENCE,
    der(VERSION, der(INTEGER, Buffer.of(2))),
    der(INTEGER, Buffer.of(1)),
    ed25519,
    commonName,
    der(SEQUENCE, der(UTC_TIME, Buffer.from('000101000000Z')), der(UTC_TIME, Buffer.from('491231235959Z'))),
    commonName,
    publicKey.export({ type: 'spki', format: 'der' }),
    der(EXTENSIONS, der(SEQUENCE, altName)),
  );
  const certificate = der(SEQUENCE, signed, ed25519, der(BIT_STRING, Buffer.of(0), sign(null, signed, privateKey)));
  return {
    cert: new X509Certificate(certificate).toString(),
    key: String(privateKey.export({ type: 'pkcs8', format: 'pem' })),
  };
}
