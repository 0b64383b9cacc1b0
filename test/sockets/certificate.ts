/** Creates certificates for 127.0.0.1 without the `openssl` program, which the fast tier cannot rely on. */
import { generateKeyPairSync, sign, X509Certificate } from 'node:crypto';

const [SEQUENCE, SET, INTEGER, BIT_STRING, OCTET_STRING, OID, UTF8_STRING, UTC_TIME] = [
  0x30, 0x31, 0x02, 0x03, 0x04, 0x06, 0x0c, 0x17,
];
const [VERSION, EXTENSIONS, IP_ADDRESS] = [0xa0, 0xa3, 0x87];

const TRUE = der(0x01, Buffer.of(0xff));
const ED25519 = der(SEQUENCE, der(OID, Buffer.of(43, 101, 112)));
const [PAST, FUTURE] = ['000101000000Z', '491231235959Z'];

export type Pair = {
  cert: string;
  key: string;
};

interface CertificateOptions {
  /** Absent for a self-signed certificate. */
  issuer?: Pair;
  isAuthority?: boolean;
  /** Up to 127. */
  serial?: number;
  /** YYMMDDhhmmssZ */
  validTo?: string;
}

/** One DER element of less than 64 KiB. */
function der(tag: number, ...parts: Uint8Array[]): Buffer {
  const content = Buffer.concat(parts);
  const { length } = content;
  const prefix = length < 128 ? [] : length < 256 ? [0x81] : [0x82, length >> 8];
  return Buffer.concat([Buffer.of(tag, ...prefix, length & 0xff), content]);
}

const time = (text: string) => der(UTC_TIME, Buffer.from(text));
const extension = (id: number, value: Buffer) =>
  der(SEQUENCE, der(OID, Buffer.of(85, 29, id)), der(OCTET_STRING, der(SEQUENCE, value)));
const commonName = (name: string) =>
  der(SET, der(SEQUENCE, der(OID, Buffer.of(85, 4, 3)), der(UTF8_STRING, Buffer.from(name))));
const subjectOf = ({ cert }: Pair) => der(SEQUENCE, commonName(new X509Certificate(cert).subject.slice('CN='.length)));
const signed = (content: Buffer, key: string) =>
  der(SEQUENCE, content, ED25519, der(BIT_STRING, Buffer.of(0), sign(null, content, key)));

export function createCertificate(commonNames: readonly string[], options: CertificateOptions = {}): Pair {
  const { issuer, isAuthority = false, serial = 1, validTo = FUTURE } = options;
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  const key = String(privateKey.export({ type: 'pkcs8', format: 'pem' }));
  const subject = der(SEQUENCE, ...commonNames.map(commonName));
  const [basicConstraints, altName] = [extension(19, TRUE), extension(17, der(IP_ADDRESS, Buffer.of(127, 0, 0, 1)))];
  const content = der(
    SEQUENCE,
    der(VERSION, der(INTEGER, Buffer.of(2))),
    der(INTEGER, Buffer.of(serial)),
    ED25519,
    issuer ? subjectOf(issuer) : subject,
    der(SEQUENCE, time(PAST), time(validTo)),
    subject,
    publicKey.export({ type: 'spki', format: 'der' }),
    der(EXTENSIONS, der(SEQUENCE, isAuthority ? basicConstraints : altName)),
  );
  return { cert: new X509Certificate(signed(content, issuer?.key ?? key)).toString(), key };
}

/** The arguments of `openssl`. Browsers accept no Ed25519 certificate. */
export const NEW_BROWSER_CERTIFICATE =
  'req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=test -addext subjectAltName=IP:127.0.0.1';

export const selfSignedCertificate = () => createCertificate(['test']);

export function revocationList(issuer: Pair, serial: number, validTo = FUTURE): string {
  const entries = der(SEQUENCE, der(SEQUENCE, der(INTEGER, Buffer.of(serial)), time(PAST)));
  const list = signed(der(SEQUENCE, ED25519, subjectOf(issuer), time(PAST), time(validTo), entries), issuer.key);
  return ['-----BEGIN X509 CRL-----', ...list.toString('base64').match(/.{1,64}/g)!, '-----END X509 CRL-----'].join(
    '\n',
  );
}
