/** Parses the command-line addresses at which other hosts reach a node. */
import { isIPv4, isIPv6 } from 'node:net';
import { ArchipelagoError } from '../../base/index.ts';
import { tcpAddress } from '../../daemon/config.ts';

const DEFAULT_PORT = 7001;
const LAST_PORT = 65_535;

/** Returns the multiaddr, or throws if other nodes could not dial it. `option` is the flag's name, for messages. */
export function parseListenAddress(given: string, option: string): string {
  const address = asMultiaddr(given);
  const hint = 'other nodes connect to this address; for example 10.0.0.4, 10.0.0.4:7001 or /ip4/10.0.0.4/tcp/7001';
  const result = tcpAddress.safeParse(address);
  if (!result.success)
    throw new ArchipelagoError('invalid-argument', `${option} ${given} must be an IP address or a multiaddr`, { hint });
  if (/^\/(ip4\/0\.0\.0\.0|ip6\/::)\//.test(address) || portOf(address) === 0 || portOf(address) > LAST_PORT) {
    throw new ArchipelagoError(
      'invalid-argument',
      `${option} ${given} is not an address that other nodes can connect to`,
      { hint },
    );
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

/** Returns the same address with the next port. */
export function nextPort(address: string): string {
  const port = portOf(address) + 1;
  if (port > LAST_PORT)
    throw new ArchipelagoError('invalid-argument', 'there is no port after that of --listen', {
      hint: 'give --data-listen',
    });
  return `${address.slice(0, address.lastIndexOf('/'))}/${port}`;
}
