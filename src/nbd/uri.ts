/**
 * NBD URIs (github.com/NetworkBlockDevice/nbd, doc/uri.md): nbd://HOST[:PORT]/NAME and nbd+unix:///NAME?socket=PATH.
 * The schemes nbds and nbds+unix require TLS.
 */
import { ArchipelagoError } from '../base/index.ts';

const DEFAULT_PORT = 10809;
const TLS_PARAMETERS = ['socket', 'tls-certificates', 'tls-hostname', 'tls-verify-peer', 'tls-type'];

export interface NbdTls {
  /** A directory. Without one, the client trusts the default authorities, and has no certificate. */
  readonly certificates: string | null;
  /** The name that the server's certificate must have. */
  readonly hostname: string;
  readonly verifiesPeer: boolean;
}

type Address = { readonly socket: string } | { readonly host: string; readonly port: number };
export type NbdTarget = Address & { readonly exportName: string; readonly tls?: NbdTls };

export function parseNbdUri(uri: string): NbdTarget {
  const match = /^(nbds?)(\+unix|\+vsock)?:\/\/([^/?#]*)(?:\/([^?#]*))?(?:\?([^#]*))?$/.exec(uri);
  if (match === null) throw malformed(uri, 'an NBD URI begins with nbd://, nbds:// or nbd+unix://');
  const [, scheme, transport, authority = '', path = '', query = ''] = match;
  if (transport === '+vsock') throw malformed(uri, `${scheme}${transport} is not supported`);
  const parameters = query.split('&').filter((part) => part !== '');
  const address = transport === undefined ? tcpAddress(authority, uri) : unixAddress(parameters, uri);
  const host = 'host' in address ? address.host : 'localhost';
  return { ...address, exportName: decode(path, uri), ...(scheme === 'nbds' && { tls: tlsOf(parameters, host, uri) }) };
}

function parameterOf(parameters: readonly string[], name: string, uri: string): string | null {
  const parameter = parameters.find((part) => part.startsWith(`${name}=`));
  return parameter === undefined ? null : decode(parameter.slice(name.length + 1), uri);
}

function tlsOf(parameters: readonly string[], host: string, uri: string): NbdTls {
  const unknown = parameters.find((part) => !TLS_PARAMETERS.some((name) => part.startsWith(`${name}=`)));
  if (unknown !== undefined) throw malformed(uri, `the parameter ${unknown} is not supported`);
  const value = (name: string) => parameterOf(parameters, name, uri) || null;
  if ((value('tls-type') ?? 'x509') !== 'x509') throw malformed(uri, 'tls-type must be x509');
  const verification = value('tls-verify-peer') ?? '1';
  const verifiesPeer = /^(1|true|yes|on)$/i.test(verification);
  if (!verifiesPeer && !/^(0|false|no|off)$/i.test(verification))
    throw malformed(uri, 'tls-verify-peer must be 0 or 1');
  return { certificates: value('tls-certificates'), hostname: value('tls-hostname') ?? host, verifiesPeer };
}

function unixAddress(parameters: readonly string[], uri: string): Address {
  const socket = parameterOf(parameters, 'socket', uri);
  if (socket === null) throw malformed(uri, 'the parameter socket=PATH is missing');
  return { socket };
}

function tcpAddress(authority: string, uri: string): Address {
  const address = /^(?:[^@]*@)?(\[[0-9a-fA-F:.]+\]|[^:[\]]*)(?::(\d+))?$/.exec(authority);
  const port = Number(address?.[2] ?? DEFAULT_PORT);
  if (address === null || port < 1 || port > 65535) throw malformed(uri, 'the host or port is malformed');
  const host = decode(address[1] ?? '', uri).replace(/^\[(.*)\]$/, '$1');
  return { host: host === '' ? 'localhost' : host, port };
}

/** The URI of an export behind a Unix socket. */
export function unixNbdUri(socket: string, exportName = ''): string {
  return `nbd+unix:///${encodeURIComponent(exportName)}?socket=${encodeURIComponent(socket).replaceAll('%2F', '/')}`;
}

/** Returns the URI of another export of the same server. */
export function withExportName(uri: string, exportName: string): string {
  return uri.replace(/^([^/]*\/\/[^/?#]*)[^?#]*/, (_, server) => `${server}/${encodeURIComponent(exportName)}`);
}

function decode(text: string, uri: string): string {
  try {
    return decodeURIComponent(text);
  } catch (error) {
    throw malformed(uri, 'its percent-encoding is broken', error);
  }
}

function malformed(uri: string, reason: string, cause?: unknown): ArchipelagoError {
  return new ArchipelagoError('invalid-argument', `cannot use ${uri}: ${reason}`, {
    hint: 'write nbd://HOST:PORT/NAME, nbds://HOST:PORT/NAME?tls-certificates=DIR or nbd+unix:///NAME?socket=PATH',
    ...(cause === undefined ? {} : { cause }),
  });
}
