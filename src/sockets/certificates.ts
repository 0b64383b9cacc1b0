/** TLS servers that reload their certificate and key. Open connections keep the pair of their handshake. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync, statSync, unwatchFile, watchFile } from 'node:fs';
import type { RequestListener, Server } from 'node:http';
import type { Server as Listener } from 'node:net';
import type { SecureContextOptions } from 'node:tls';
import { ArchipelagoError, type Log, permissionHint } from '../base/index.ts';

/** Polling follows renames and replaced symbolic links, which inotify does not. */
const POLL_MS = 1_000;

export interface TlsFiles {
  certFile: string;
  keyFile: string;
}

/** The files of a server that verifies the certificates of its clients. */
export interface MutualTlsFiles extends TlsFiles {
  clientCaFile: string;
  crlFile?: string;
}

interface CertificateSource {
  /** The table of node.toml that names the files. */
  table: string;
  files: TlsFiles | MutualTlsFiles;
  log: Log;
  /** The state of the files that the server has already loaded. */
  loadedStamp?: string;
}

interface HeaderLimits {
  headersTimeout: number;
  connectionsCheckingInterval: number;
}

export interface ReloadableServer {
  server: Server;
  /** Reads the files even if they seem unchanged, and logs the result. */
  reload(): void;
}

interface Pair {
  cert: Buffer;
  key: Buffer;
  leaf: X509Certificate;
}

/** Creates an HTTPS server. `table` is the table of node.toml that names the files. */
export function tlsServer(
  table: string,
  files: TlsFiles,
  limits: HeaderLimits,
  listener: RequestListener,
  log: Log,
): ReloadableServer {
  const source = { table, files, log, loadedStamp: stampOf(files) };
  const server = createServer(table, files, limits, listener);
  return { server, reload: followCertificates(server, source, (context) => server.setSecureContext(context)) };
}

/**
 * Calls `install` when the files have changed. They are checked at each connection, and polled so that an idle server
 * logs a bad file too. The returned function reads them even if they seem unchanged.
 */
export function followCertificates(
  server: Listener,
  { table, files, log, loadedStamp }: CertificateSource,
  install: (context: SecureContextOptions) => void,
): () => void {
  let loggedFailure: string | null = null;
  const fields = { listener: table, ...files };
  const load = (stamp: string) => {
    try {
      const { leaf, ...pair } = readPair(files);
      install({ ...pair, ...('clientCaFile' in files && readTrust(files)) });
      const verb = loadedStamp === undefined ? 'loaded' : 'reloaded';
      loadedStamp = stamp;
      loggedFailure = null;
      log.info(
        { ...fields, serialNumber: leaf.serialNumber, validTo: leaf.validToDate },
        `${verb} the TLS certificate`,
      );
    } catch (error) {
      // Each check tries again, because the cause may be outside the files. Only a new failure is logged.
      const { message } = error as Error;
      if (loggedFailure === stamp + message) return;
      loggedFailure = stamp + message;
      log.warn(
        { ...fields, error: message, hint: permissionHint(error) ?? undefined },
        loadedStamp === undefined
          ? 'cannot load the TLS certificate: all clients are refused'
          : 'cannot reload the TLS certificate: the previous one stays in use',
      );
    }
  };
  const check = () => {
    const stamp = stampOf(files);
    if (stamp !== loadedStamp) load(stamp);
  };
  const paths = pathsOf(files);
  server.prependListener('connection', check);
  server.once('listening', () => {
    for (const path of paths) watchFile(path, { interval: POLL_MS, persistent: false }, check);
  });
  server.once('close', () => {
    for (const path of paths) unwatchFile(path, check);
  });
  return () => {
    loggedFailure = null;
    load(stampOf(files));
  };
}

function createServer(table: string, files: TlsFiles, limits: HeaderLimits, listener: RequestListener) {
  try {
    const { cert, key } = readPair(files);
    // Commands load this file too, and do not need TLS.
    return process
      .getBuiltinModule('node:https')
      .createServer({ ...limits, handshakeTimeout: limits.headersTimeout, cert, key }, listener);
  } catch (error) {
    const message =
      `cannot use ${files.certFile} and ${files.keyFile} as '${table}.cert' and '${table}.key': ` +
      `${(error as Error).message}`;
    const hint = permissionHint(error);
    if (hint !== null) throw new ArchipelagoError('forbidden', message, { cause: error, hint });
    throw new ArchipelagoError('invalid-argument', message, {
      cause: error,
      hint: 'both files must be in PEM format, and the key must match the certificate',
    });
  }
}

/** Returns the server's certificate and those of the client authorities. Throws unless a server can use the files. */
export function checkMutualTls(table: string, files: MutualTlsFiles) {
  try {
    const [{ leaf, ...pair }, trust] = [readPair(files), readTrust(files)];
    process.getBuiltinModule('node:tls').createSecureContext({ ...pair, ...trust });
    return { leaf, authorities: trust.ca.map((pem) => new X509Certificate(pem)) };
  } catch (error) {
    const hint = permissionHint(error);
    const message = `cannot use the TLS files of [${table}]: ${(error as Error).message}`;
    throw new ArchipelagoError(hint === null ? 'invalid-argument' : 'forbidden', message, {
      cause: error,
      hint: hint ?? 'all files must be in PEM format, and the key must match the certificate',
    });
  }
}

/** Never returns an empty `ca`, in whose place Node would trust the public authorities. */
function readTrust({ clientCaFile, crlFile }: MutualTlsFiles): { ca: string[]; crl?: string[] } {
  const ca = readPemBlocks(clientCaFile, 'CERTIFICATE');
  for (const pem of ca) parse(() => new X509Certificate(pem), `${clientCaFile} contains a damaged certificate`);
  return { ca, ...(crlFile !== undefined && { crl: readPemBlocks(crlFile, 'X509 CRL') }) };
}

function readPemBlocks(file: string, label: string): string[] {
  const blocks = readFileSync(file, 'latin1').match(
    new RegExp(`-----BEGIN ${label}-----[^-]+-----END ${label}-----`, 'g'),
  );
  if (blocks === null) throw new Error(`${file} contains no PEM block of the type ${label}`);
  return blocks;
}

function readPair({ certFile, keyFile }: TlsFiles): Pair {
  const [cert, key] = [readFileSync(certFile), readFileSync(keyFile)];
  const leaf = parse(() => new X509Certificate(cert), `${certFile} contains no certificate in PEM format`);
  const privateKey = parse(() => createPrivateKey(key), `${keyFile} contains no unencrypted private key in PEM format`);
  // OpenSSL accepts a key of another algorithm than the certificate's, and then fails every handshake.
  if (!leaf.checkPrivateKey(privateKey)) throw new Error('the private key does not match the certificate');
  return { cert, key, leaf };
}

function parse<Value>(parser: () => Value, problem: string): Value {
  try {
    return parser();
  } catch (error) {
    throw new Error(problem, { cause: error });
  }
}

function pathsOf({ certFile, keyFile, clientCaFile, crlFile }: Partial<MutualTlsFiles>): string[] {
  return [certFile, keyFile, clientCaFile, crlFile].filter((path) => path !== undefined);
}

/** Changes with the content, permissions or identity of any file. `cp -p` preserves mtime, but not ctime. */
function stampOf(files: TlsFiles): string {
  const stamps = pathsOf(files).map((file) => {
    try {
      const { dev, ino, ctimeMs, size } = statSync(file);
      return `${dev} ${ino} ${ctimeMs} ${size}`;
    } catch {
      return 'none'; // reading the file reports the cause
    }
  });
  return stamps.join();
}
