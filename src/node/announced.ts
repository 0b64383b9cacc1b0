/** Where other nodes reach this one. */
import type { NodeConfig } from './config.ts';

const EVERYWHERE = /^\/(ip4\/0\.0\.0\.0|ip6\/::)\//;

/**
 * The addresses that a process of this node listens on, `taken`; but where it listens on all of the host's, that which
 * the list of members gives it. Of the host's own addresses nobody here knows which the others can reach, and some are
 * the same on every host.
 */
export function announced(
  config: NodeConfig,
  process: 'control' | 'data',
  taken: readonly string[],
): readonly string[] {
  const listen = process === 'control' ? config.listen : config.dataListen;
  const members = (config.bootstrap ?? config.join)?.members;
  const own = members?.find(({ name }) => name === config.name);
  return own !== undefined && EVERYWHERE.test(listen) ? [own[process]] : taken;
}
