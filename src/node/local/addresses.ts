/** The addresses at which a node is reached from other hosts, as the command line has them. */
import { isIPv4, isIPv6 } from 'node:net';
import { ArchipelagoError } from '../../base/index.ts';
import { tcpAddress } from '../config.ts';

const DEFAULT_PORT = 7001;
const LAST_PORT = 65_535;

/** Returns the multiaddr. Refuses what others could not dial; `option` is where it was given. */
export function checkedAddress(given: string, option: string): string {
  const address = asMultiaddr(given);
  const hint = 'it is what other nodes dial, for example 10.0.0.4, 10.0.0.4:7001 or /ip4/10.0.0.4/tcp/7001';
  const result = tcpAddress.safeParse(address);
  if (!result.success)
    throw new ArchipelagoError('invalid-argument', `${option} ${given} must be an IP address or a multiaddr`, { hint });
  if (/^\/(ip4\/0\.0\.0\.0|ip6\/::)\//.test(address) || portOf(address) === 0 || portOf(address) > LAST_PORT) {
    throw new ArchipelagoError('invalid-argument', `${option} ${given} is no address that others could dial`, { hint });
  }
  return address;
}

function asMultiaddr(address: string): string {
  const [, host = address, port = DEFAULT_PORT] =
    /^\[(.+)\](?::(\d+))?$/.exec(address) ?? /^([\d.]+):(\d+)$/.exec(address) ?? [];
  if (isIPv4(host)) return `/ip4/${host}/tcp/${port}`;
  return isIPv6(host) ? `/ip6/${host}/tcp/${port}` : address;
}

function portOf(address: string): number {
  return Number(address.slice(address.lastIndexOf('/') + 1));
}

/** The same address with the port that follows. */
export function nextPort(address: string): string {
  const port = portOf(address) + 1;
  if (port > LAST_PORT)
    throw new ArchipelagoError('invalid-argument', 'there is no port after that of --listen', {
      hint: 'give --data-listen',
    });
  return `${address.slice(0, address.lastIndexOf('/'))}/${port}`;
}
