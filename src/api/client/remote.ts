/**
 * The endpoint that ARCHIPELAGO_URL names. No error quotes a setting that could hold the token, because users do put
 * values into the wrong variable.
 */
import type { ClientRequest } from 'node:http';
import {
  ArchipelagoError,
  type Clock,
  isLoopback,
  isSystemError,
  MAX_TRUST_FILE_BYTES,
  readSmallFile,
  withoutTrailingSlashes,
} from '../../base/index.ts';
import type { Endpoint } from './endpoint.ts';
import { request as httpRequest } from './node-http.ts';

/** Covers name resolution, TCP and the TLS handshake. */
const CONNECT_TIMEOUT_MS = 10_000;
/** A job may send nothing for hours. Keepalive probes detect a dead host, and keep NAT entries open. */
const KEEPALIVE_MS = 15_000;
const EXAMPLE = 'for example https://node1.example.org:7440';

export type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Throws `invalid-argument` for unusable settings. `warn` is called if the token would be sent in clear text.
 * `authorities` replaces those of Node.js.
 */
export function remoteEndpoint(
  env: Environment,
  clock: Clock,
  warn: (message: string) => void,
  authorities?: string[],
): Endpoint {
  const url = parseUrl(env['ARCHIPELAGO_URL'] ?? '');
  const token = readToken(env);
  const isTls = url.protocol === 'https:';
  const host = url.hostname.replace(/^\[|\]$/g, '');
  // A reverse proxy may serve the API below a path.
  const prefix = withoutTrailingSlashes(url.pathname);
  const address = url.origin + prefix;
  if (!isTls && !isLoopback(host)) warn(`the token is sent to ${address} in clear text; use https://`);
  // Verification is explicit, so that NODE_TLS_REJECT_UNAUTHORIZED cannot disable it.
  const tls = isTls ? { rejectUnauthorized: true, ca: readAuthorities(env) ?? authorities } : {};
  const send = isTls ? process.getBuiltinModule('node:https').request : httpRequest;
  const connectErrors = new WeakSet<Error>();
  return {
    address,
    isRemote: true,
    start(method, path, given) {
      const headers = { ...given, authorization: `Bearer ${token}` };
      const request = send({ host, port: url.port, method, path: prefix + path, headers, agent: false, ...tls });
      watchConnection(request, isTls, clock, (error) => connectErrors.add(error));
      return request;
    },
    explain: (error) => (connectErrors.has(error) ? connectError(error, address, host) : null),
  };
}

/** Limits the time to connect, and reports an error that occurs before the request can have been sent. */
function watchConnection(request: ClientRequest, isTls: boolean, clock: Clock, failed: (error: Error) => void): void {
  const expire = () => request.destroy(new Error(`no connection within ${CONNECT_TIMEOUT_MS / 1000} s`));
  const timer = clock.setTimer(CONNECT_TIMEOUT_MS, expire);
  request.once('error', failed).once('close', () => timer.cancel());
  request.once('socket', (socket) =>
    socket.once(isTls ? 'secureConnect' : 'connect', () => {
      timer.cancel();
      request.removeListener('error', failed);
      socket.setKeepAlive(true, KEEPALIVE_MS);
    }),
  );
}

function parseUrl(text: string): URL {
  const url = URL.parse(text);
  if (url === null || (url.protocol !== 'http:' && url.protocol !== 'https:'))
    throw invalid('ARCHIPELAGO_URL is not an http:// or https:// URL', `set it to a node's admin API, ${EXAMPLE}`);
  if (url.username !== '' || url.password !== '' || url.search !== '' || url.hash !== '')
    throw invalid(
      'ARCHIPELAGO_URL must not contain credentials, a query or a fragment',
      'set the token in ARCHIPELAGO_TOKEN',
    );
  return url;
}

function readToken(env: Environment): string {
  const [value, file] = [env['ARCHIPELAGO_TOKEN'], env['ARCHIPELAGO_TOKEN_FILE']];
  if (!value && !file)
    throw new ArchipelagoError('forbidden', 'ARCHIPELAGO_URL is set, but there is no token', {
      hint: 'set ARCHIPELAGO_TOKEN or ARCHIPELAGO_TOKEN_FILE; `archipelago token create` on a node creates a token',
    });
  const token = (value || readSetting('ARCHIPELAGO_TOKEN_FILE', file!)).trim();
  if (/^[\x20-\x7e]+$/.test(token)) return token;
  throw invalid(
    `${value ? 'ARCHIPELAGO_TOKEN' : 'the file in ARCHIPELAGO_TOKEN_FILE'} does not contain a token`,
    'a token is one line of ASCII characters',
  );
}

/** The authorities of ARCHIPELAGO_CA_FILE replace the default ones, which include NODE_EXTRA_CA_CERTS. */
function readAuthorities(env: Environment): string | undefined {
  const file = env['ARCHIPELAGO_CA_FILE'];
  if (!file) return undefined;
  const ca = readSetting('ARCHIPELAGO_CA_FILE', file, { maxBytes: MAX_TRUST_FILE_BYTES });
  if (/-----BEGIN (TRUSTED )?CERTIFICATE-----/.test(ca)) return ca;
  throw invalid('the file in ARCHIPELAGO_CA_FILE contains no certificate', 'it must be in PEM format');
}

function readSetting(variable: string, file: string, limit: { maxBytes?: number } = {}): string {
  try {
    return readSmallFile(file, { what: `the file in ${variable}`, ...limit }).toString();
  } catch (error) {
    if (error instanceof ArchipelagoError) throw error;
    // The system's message is dropped, because it quotes the value.
    const { code } = error as NodeJS.ErrnoException;
    throw invalid(`cannot read the file in ${variable}: ${code}`, 'set it to the path of a readable file');
  }
}

function connectError(cause: NodeJS.ErrnoException, address: string, host: string): ArchipelagoError {
  const { code = '' } = cause;
  const untrusted = (problem: string, hint: string) =>
    new ArchipelagoError('forbidden', `the certificate of ${address} ${problem}`, { cause, hint });
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') {
    const names = (cause as { cert?: { subjectaltname?: string } }).cert?.subjectaltname ?? 'none';
    return untrusted(`is not valid for '${host}'`, `use one of its names in ARCHIPELAGO_URL: ${names}`);
  }
  if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID')
    return untrusted(
      code === 'CERT_HAS_EXPIRED' ? 'has expired' : 'is not valid yet',
      "check this host's clock, or renew the node's `http.cert`",
    );
  if (/CERT|UNABLE_TO_|INVALID_CA|INVALID_PURPOSE/.test(code))
    return untrusted(
      `is not trusted: ${cause.message.split(';')[0]}`,
      'set ARCHIPELAGO_CA_FILE to the certificate of the authority that signed it',
    );
  if (isSystemError(cause, 'EPROTO') || code.startsWith('ERR_SSL_'))
    return new ArchipelagoError('unavailable', `the TLS handshake with ${address} failed`, {
      cause,
      hint: 'check the port; a node without `http.cert` serves http://, not https://',
    });
  const reason = code === 'ENOTFOUND' || code === 'EAI_AGAIN' ? `cannot resolve '${host}'` : code || cause.message;
  return new ArchipelagoError('unavailable', `no node responds at ${address}: ${reason}`, {
    cause,
    hint: "check ARCHIPELAGO_URL and the node's `http.listen`, or use the URL of another node",
  });
}

const invalid = (message: string, hint: string) => new ArchipelagoError('invalid-argument', message, { hint });
