/** The client's view of a request that may have passed through reverse proxies. */
import { BlockList, isIP } from 'node:net';
import { isLoopback } from '../../base/index.ts';
import { firstHeader, type HttpRequest } from './exchange.ts';

export interface ProxyOptions {
  /** The URL that clients use, without a trailing slash. It takes precedence over all headers. */
  readonly publicUrl?: string | null;
  /**
   * IP addresses and CIDR ranges whose forwarding headers count. Without the list, a loopback peer may set the scheme
   * and host, which affect only its own response. No peer may then set the client address: temporary URLs rely on it,
   * and a proxy may pass on what the client wrote.
   */
  readonly trustedProxies?: readonly string[] | null;
}

/** The connection as the server sees it. */
interface Connection {
  readonly scheme: string;
  readonly host: string;
  readonly peer: string;
}

export type ClientResolver = (
  connection: Connection,
  headers: HttpRequest['headers'],
) => { origin: string; address: string; isAddressUnknown: boolean; isSecure: boolean };

const PROXY_HEADERS = ['x-forwarded-for', 'x-forwarded-proto', 'x-forwarded-host', 'x-real-ip', 'forwarded', 'via'];
const HOST = /^([\w.-]+|\[[0-9a-f:.]+\])(:\d{1,5})?$/i;

export function createClientResolver({ publicUrl = null, trustedProxies = null }: ProxyOptions): ClientResolver {
  const proxies = new BlockList();
  for (const range of trustedProxies ?? []) {
    const [network = '', bits] = range.split('/');
    if (bits === undefined) proxies.addAddress(network, familyOf(network));
    else proxies.addSubnet(network, Number(bits), familyOf(network));
  }
  const isListed = (address: string) =>
    trustedProxies !== null && isIP(address) !== 0 && proxies.check(address, familyOf(address));
  return ({ scheme, host, peer }, headers) => {
    const isProxy = isListed(peer);
    const maySetOrigin = isProxy || (trustedProxies === null && isLoopback(peer.replace(/^::ffff:/, '')));
    const address = isProxy ? forwardedAddress(headers, isListed) : peer;
    return {
      origin: publicUrl ?? originOf(scheme, host, headers, maySetOrigin),
      address: address ?? peer,
      // The address of a proxy, which is often an internal one, must not stand for its clients.
      isAddressUnknown: isProxy ? address === undefined : PROXY_HEADERS.some((name) => name in headers),
      // A client may have forged all values but the last one.
      isSecure: ((isProxy && valuesOf(headers, 'x-forwarded-proto').at(-1)?.toLowerCase()) || scheme) === 'https',
    };
  };
}

/**
 * In a chain of proxies, the first value comes from the one that the client connected to. Any peer may ask for HTTPS,
 * because a URL with HTTP would make the client of an unlisted proxy send its token in clear text.
 */
function originOf(scheme: string, host: string, headers: HttpRequest['headers'], isTrusted: boolean): string {
  const forwardedScheme = valuesOf(headers, 'x-forwarded-proto')[0]?.toLowerCase();
  const forwardedHost = isTrusted ? (valuesOf(headers, 'x-forwarded-host')[0] ?? '') : '';
  const isForwarded = forwardedScheme === 'https' || (forwardedScheme === 'http' && isTrusted);
  return `${isForwarded ? forwardedScheme : scheme}://${HOST.test(forwardedHost) ? forwardedHost : host}`;
}

/**
 * Each proxy appends its peer. The last entry that is not a trusted proxy is the client, which may have forged all
 * entries before it.
 */
function forwardedAddress(headers: HttpRequest['headers'], isListed: (address: string) => boolean) {
  const chain = valuesOf(headers, 'x-forwarded-for');
  return chain.findLast((address) => !isListed(address)) ?? chain[0];
}

function valuesOf(headers: HttpRequest['headers'], name: string): string[] {
  const values = firstHeader(headers, name)?.split(',') ?? [];
  return values.map((value) => value.trim());
}

function familyOf(address: string): 'ipv4' | 'ipv6' {
  return address.includes(':') ? 'ipv6' : 'ipv4';
}
