/** Finds the nodes that systemd runs on this host, and the commands that start them. */
import { existsSync, lstatSync, readdirSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { installation } from './installation.ts';

/** The units in systemd/ expect NODE/node.toml in this directory. */
export const HOST_DIRECTORY = '/srv/archipelago-data';
export const UNIT_DIRECTORY = '/etc/systemd/system';

export interface HostPaths {
  readonly data: string;
  readonly units: string;
}

export const unitOf = (node: string) => `archipelago@${node}`;
export const frontUnitOf = (node: string) => `archipelago-front@${node}`;

export const hasSystemd = () => existsSync('/run/systemd/system');

/** Returns null if $ARCHIPELAGO_RUN_DIR hides this host's nodes. */
export function hostPaths(env: Readonly<Record<string, string | undefined>> = process.env): HostPaths | null {
  return env['ARCHIPELAGO_RUN_DIR'] ? null : { data: HOST_DIRECTORY, units: UNIT_DIRECTORY };
}

/**
 * Lists the nodes that are set up as services, running or not. It omits removed nodes, and nodes of `archipelago up`
 * whose unit is not enabled.
 */
export function serviceNodes(host: HostPaths | null): string[] {
  if (host === null) return [];
  const isEnabled = (name: string) =>
    lstatSync(join(host.units, 'multi-user.target.wants', `${unitOf(name)}.service`), { throwIfNoEntry: false }) !==
    undefined;
  const has = (...path: string[]) => existsSync(join(host.data, ...path));
  return entriesOf(host.data).filter(
    (name) => !has(name, 'removed') && (isEnabled(name) || (has(name, 'node.toml') && !has('archipelago.json'))),
  );
}

/** Returns the hint for the case that no node responds. */
export function startHint(host = hostPaths(), kind = installation().kind): string {
  const units = serviceNodes(host).map(unitOf);
  if (units.length > 0)
    return `start the node with \`systemctl start ${units.join(' ')}\`; \`journalctl -u ${units[0]}\` shows its log`;
  if (host !== null && existsSync(join(host.data, 'archipelago.json')))
    return `start the nodes with \`archipelago up --data ${host.data}\``;
  if (kind === 'deb') return 'set up this host with `archipelago cluster init` or `archipelago cluster join`';
  return 'start a cluster with `archipelago up`';
}

/** Returns the node whose unit uses this configuration file, or null. */
export function serviceNodeOf(configFile: string): string | null {
  const file = resolve(configFile);
  return basename(file) === 'node.toml' && dirname(dirname(file)) === HOST_DIRECTORY ? basename(dirname(file)) : null;
}

/** Returns the command that starts the node as a service, or null if no unit of this host can run it. */
export function serviceStartCommand(configFile: string): string | null {
  const node = serviceNodeOf(configFile);
  if (node === null || !hasSystemd()) return null;
  const hasUnits = installation().kind === 'deb' || existsSync(join(UNIT_DIRECTORY, `${unitOf('')}.service`));
  return hasUnits ? `systemctl enable --now ${unitOf(node)}` : `archipelago node enable ${node}`;
}

function entriesOf(directory: string): string[] {
  try {
    return readdirSync(directory).sort();
  } catch {
    // The directory is absent or unreadable, so this user sees no nodes.
    return [];
  }
}
