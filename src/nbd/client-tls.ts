/** The TLS settings of an `nbds` URI. The directory of certificates has the layout that QEMU and libnbd use. */
import { isIP } from 'node:net';
import { join } from 'node:path';
import type { ConnectionOptions, SecureContext } from 'node:tls';
import { ArchipelagoError, MAX_TRUST_FILE_BYTES, pathExists, readSmallFile } from '../base/index.ts';
import type { NbdTls } from './uri.ts';

const BETWEEN_LISTS = /(?<=-----END X509 CRL-----)(?=.*-----BEGIN X509 CRL)/s;

export function tlsOptionsOf({ certificates, hostname, verifiesPeer }: NbdTls): ConnectionOptions {
  return {
    host: hostname,
    rejectUnauthorized: verifiesPeer,
    ...(isIP(hostname) === 0 && { servername: hostname }),
    ...(certificates !== null && { secureContext: loadCertificates(certificates) }),
  };
}

function loadCertificates(directory: string): SecureContext {
  const has = (name: string) => pathExists(join(directory, name));
  const read = (name: string) => readSmallFile(join(directory, name), { maxBytes: MAX_TRUST_FILE_BYTES });
  try {
    const hasPair = has('client-cert.pem') || has('client-key.pem');
    return process.getBuiltinModule('node:tls').createSecureContext({
      ca: read('ca-cert.pem'),
      allowPartialTrustChain: true,
      // Node reads only the first list of each text.
      ...(has('ca-crl.pem') && { crl: String(read('ca-crl.pem')).split(BETWEEN_LISTS) }),
      ...(hasPair && { cert: read('client-cert.pem'), key: read('client-key.pem') }),
    });
  } catch (cause) {
    const message = `cannot use the TLS certificates in ${directory}: ${(cause as Error).message}`;
    const hint = 'the directory must have ca-cert.pem, and for a client certificate client-cert.pem and client-key.pem';
    throw new ArchipelagoError('invalid-argument', message, { cause, hint });
  }
}
