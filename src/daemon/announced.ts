/** The addresses that this node advertises to other nodes. */
import type { NodeConfig } from './config.ts';

const EVERYWHERE = /^\/(ip4\/0\.0\.0\.0|ip6\/::)\//;

/**
 * Returns the bound addresses, `taken`. A process that listens on a wildcard address advertises its address from the
 * member list instead: not all of the host's addresses are reachable, and some are the same on every host.
 */
export function advertisedAddresses(
  config: NodeConfig,
  process: 'control' | 'data',
  bound: readonly string[],
): readonly string[] {
  const listen = process === 'control' ? config.listen : config.dataListen;
  const members = (config.bootstrap ?? config.join)?.members;
  const own = members?.find(({ name }) => name === config.name);
  return own !== undefined && EVERYWHERE.test(listen) ? [own[process]] : bound;
}

/** Returns HOST:PORT of NBD over TCP, or undefined if it is disabled. A wildcard becomes the host of `control`. */
export function advertisedNbdAddress({ nbd }: NodeConfig, control = ''): string | undefined {
  if (!nbd.listen?.port) return undefined;
  const isWildcard = nbd.listen.host === '0.0.0.0' || nbd.listen.host === '::';
  const host = isWildcard ? control.split('/')[2] : nbd.listen.host;
  return host && `${host.includes(':') ? `[${host}]` : host}:${nbd.listen.port}`;
}
