/** TLS servers that reload their certificate and key. Open connections keep the pair of their handshake. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { statSync, unwatchFile, watchFile } from 'node:fs';
import type { RequestListener, Server } from 'node:http';
import type { Server as Listener } from 'node:net';
import type { SecureContextOptions } from 'node:tls';
import { ArchipelagoError, type Log, MAX_TRUST_FILE_BYTES, permissionHint, readSmallFile } from '../base/index.ts';
import { ClientAuthorities, type Trust } from './authorities.ts';
import { parseRevocationList } from './revocation-lists.ts';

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
  /** The pair that the server has already loaded, and the state of its files before that. */
  loaded?: { stamp: string; pair: Pair };
}

interface Expiry {
  kind: 'certificate' | 'ca' | 'crl';
  file: string;
  /** Null if nothing could be loaded. */
  expiresAt: string | null;
}

type CertificateState = Expiry & { listener: string; error?: string };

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

/** One entry for each TLS server of this process. */
const reporters = new Set<(wallMs: number) => CertificateState[]>();

/** Returns what the TLS servers of this process have loaded, which may differ from their files. */
export function certificatesInUse(wallMs: number): CertificateState[] {
  // The object gateway and the files page share a certificate.
  const states = [...reporters].flatMap((report) => report(wallMs));
  return [...new Map(states.map((state) => [JSON.stringify(state), state])).values()];
}

/** Creates an HTTPS server. `table` is the table of node.toml that names the files. */
export function tlsServer(
  table: string,
  files: TlsFiles,
  limits: HeaderLimits,
  listener: RequestListener,
  log: Log,
): ReloadableServer {
  const stamp = stampOf(files);
  const { server, pair } = createServer(table, files, limits, listener);
  const source = { table, files, log, loaded: { stamp, pair } };
  return { server, reload: followCertificates(server, source, (context) => server.setSecureContext(context)) };
}

/**
 * Calls `install` when the files have changed. They are checked at each connection, and polled so that an idle server
 * logs a bad file too. The returned function reads them even if they seem unchanged.
 */
export function followCertificates(
  server: Listener,
  { table, files, log, loaded }: CertificateSource,
  install: (context: SecureContextOptions, authorities?: ClientAuthorities) => void,
): () => void {
  let loadedStamp = loaded?.stamp;
  let validFrom = loaded?.pair.leaf.validFromDate;
  let expiries: Expiry[] = loaded
    ? expiriesOf(files, loaded.pair)
    : [{ kind: 'certificate', file: files.certFile, expiresAt: null }];
  let failure: string | null = null;
  let loggedFailure: string | null = null;
  const fields = { listener: table, ...files };
  const load = (stamp: string) => {
    try {
      const { leaf, ...pair } = readPair(files);
      const trust = 'clientCaFile' in files ? readTrust(files) : undefined;
      const authorities = trust && new ClientAuthorities(trust);
      install({ ...pair, ...authorities?.contextOptions }, authorities);
      expiries = expiriesOf(files, { leaf, ...pair }, trust);
      validFrom = leaf.validFromDate;
      failure = null;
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
      failure = message;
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
    else failure = null;
  };
  const report = (wallMs: number) => {
    // A renewal replaces two files, and the last check may have fallen between them.
    if (failure !== null) check();
    const isEarly = validFrom !== undefined && wallMs < validFrom.getTime();
    const error = failure ?? (isEarly ? `the certificate is not valid before ${validFrom?.toISOString()}` : null);
    return expiries.map((each) => ({
      listener: table,
      ...each,
      ...(each.kind === 'certificate' && error !== null && { error }),
    }));
  };
  const paths = pathsOf(files);
  server.prependListener('connection', check);
  server.once('listening', () => {
    reporters.add(report);
    for (const path of paths) watchFile(path, { interval: POLL_MS, persistent: false }, check);
  });
  server.once('close', () => {
    reporters.delete(report);
    for (const path of paths) unwatchFile(path, check);
  });
  return () => {
    loggedFailure = null;
    load(stampOf(files));
  };
}

function expiriesOf(files: TlsFiles & Partial<MutualTlsFiles>, { cert, leaf }: Pair, trust?: Trust): Expiry[] {
  const earliest = (kind: Expiry['kind'], file: string | undefined, dates: (Date | null)[] = []): Expiry[] => {
    const [expiresAt] = dates.flatMap((date) => date?.toISOString() ?? []).sort();
    return file === undefined || expiresAt === undefined ? [] : [{ kind, file, expiresAt }];
  };
  const validTo = (pem: string) => new X509Certificate(pem).validToDate;
  const crlExpiry = (pem: string) => parseRevocationList(pem).expiry;
  const chain = pemBlocksOf(cert.toString('latin1'), 'CERTIFICATE').slice(1);
  return [
    ...earliest('certificate', files.certFile, [leaf.validToDate]),
    ...earliest('ca', files.certFile, chain.map(validTo)),
    ...earliest('ca', files.clientCaFile, trust?.ca.map(validTo)),
    ...earliest('crl', files.crlFile, trust?.crl?.map(crlExpiry)),
  ];
}

function createServer(table: string, files: TlsFiles, limits: HeaderLimits, listener: RequestListener) {
  try {
    const pair = readPair(files);
    const { cert, key } = pair;
    // Commands load this file too, and do not need TLS.
    const server = process
      .getBuiltinModule('node:https')
      .createServer({ ...limits, handshakeTimeout: limits.headersTimeout, cert, key }, listener);
    return { server, pair };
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

/** Throws unless a server can use the files. */
export function checkCertificate(table: string, files: TlsFiles): void {
  createServer(table, files, { headersTimeout: 0, connectionsCheckingInterval: 0 }, () => undefined);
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
function readTrust({ clientCaFile, crlFile }: MutualTlsFiles): Trust {
  const ca = readPemBlocks(clientCaFile, 'CERTIFICATE');
  for (const pem of ca) parse(() => new X509Certificate(pem), `${clientCaFile} contains a damaged certificate`);
  return { ca, ...(crlFile !== undefined && { crl: readPemBlocks(crlFile, 'X509 CRL') }) };
}

function readPemBlocks(file: string, label: string): string[] {
  const blocks = pemBlocksOf(readSmallFile(file, { maxBytes: MAX_TRUST_FILE_BYTES }).toString('latin1'), label);
  if (blocks.length === 0) throw new Error(`${file} contains no PEM block of the type ${label}`);
  return blocks;
}

function pemBlocksOf(text: string, label: string): string[] {
  return text.match(new RegExp(`-----BEGIN ${label}-----[^-]+-----END ${label}-----`, 'g')) ?? [];
}

function readPair({ certFile, keyFile }: TlsFiles): Pair {
  const [cert, key] = [readSmallFile(certFile), readSmallFile(keyFile)];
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
