/** HTTPS servers that reload their certificate and key. Open connections keep the pair of their handshake. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync, statSync, unwatchFile, watchFile } from 'node:fs';
import type { RequestListener, Server } from 'node:http';
import { ArchipelagoError, type Log, permissionHint } from '../../base/index.ts';

/** Polling follows renames and replaced symbolic links, which inotify does not. */
const POLL_MS = 1_000;

export interface TlsFiles {
  certFile: string;
  keyFile: string;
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

/**
 * `table` is the table of node.toml that names the files. They are checked before each handshake, and polled so that an
 * idle server logs a bad pair too.
 */
export function tlsServer(
  table: string,
  files: TlsFiles,
  limits: HeaderLimits,
  listener: RequestListener,
  log: Log,
): ReloadableServer {
  let loadedStamp = stampOf(files);
  let loggedFailure: string | null = null;
  const server = createServer(table, files, limits, listener);
  const fields = { listener: table, ...files };
  const load = (stamp: string) => {
    try {
      const { leaf, ...pair } = readPair(files);
      server.setSecureContext(pair);
      loadedStamp = stamp;
      loggedFailure = null;
      log.info(
        { ...fields, serialNumber: leaf.serialNumber, validTo: leaf.validToDate },
        'reloaded the TLS certificate',
      );
    } catch (error) {
      // Each check tries again, because the cause may be outside the files. Only a new failure is logged.
      const { message } = error as Error;
      if (loggedFailure === stamp + message) return;
      loggedFailure = stamp + message;
      log.warn(
        { ...fields, error: message, hint: permissionHint(error) ?? undefined },
        'cannot reload the TLS certificate: the previous one stays in use',
      );
    }
  };
  const check = () => {
    const stamp = stampOf(files);
    if (stamp !== loadedStamp) load(stamp);
  };
  const paths = [files.certFile, files.keyFile];
  server.prependListener('connection', check);
  server.once('listening', () => {
    for (const path of paths) watchFile(path, { interval: POLL_MS, persistent: false }, check);
  });
  server.once('close', () => {
    for (const path of paths) unwatchFile(path, check);
  });
  const reload = () => {
    loggedFailure = null;
    load(stampOf(files));
  };
  return { server, reload };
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

/** Changes with the content, permissions or identity of either file. `cp -p` preserves mtime, but not ctime. */
function stampOf({ certFile, keyFile }: TlsFiles): string {
  const stamps = [certFile, keyFile].map((file) => {
    try {
      const { dev, ino, ctimeMs, size } = statSync(file);
      return `${dev} ${ino} ${ctimeMs} ${size}`;
    } catch {
      return 'none'; // reading the file reports the cause
    }
  });
  return stamps.join();
}
