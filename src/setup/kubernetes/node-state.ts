/**
 * The state directory of a host under the Helm chart.
 *
 *   DIR/node/     the host's member. Its node.toml is written again at each start, from its identity and the chart
 *   DIR/former/   the previous member of the host, if any
 */
import { readFileSync, renameSync, rmSync } from 'node:fs';
import { isIPv6 } from 'node:net';
import { join } from 'node:path';
import { parse, stringify } from 'smol-toml';
import { z } from 'zod';
import type { NodePodOptions } from '../../api/host/kubernetes.ts';
import { ArchipelagoError, pathExists, syncDirectoryBlocking, writeAtomically } from '../../base/index.ts';
import { type FirstMember, type NodeConfig, nodeFileSchema, parseConfig } from '../../daemon/config.ts';
import { type NodePaths, nodePaths } from '../../daemon/layout.ts';
import { nextPort, parseListenAddress } from '../local/addresses.ts';

/** The keys of node.toml that belong to the member, and not to the chart. */
const identitySchema = z.object(
  nodeFileSchema.pick({ name: true, clusterId: true, host: true, zone: true, voter: true, bootstrap: true, join: true })
    .shape,
);
/** Loose, so that a version can read the file of its successor after a rollback. */
const storedSchema = identitySchema.extend({
  store: z.object({
    kind: z.string(),
    mapsPool: z.string().optional(),
    blocksPool: z.string().optional(),
    namespace: z.string().optional(),
    keyFile: z.string().optional(),
  }),
});
const RESERVED_KEYS = [...Object.keys(identitySchema.shape), 'listen', 'dataListen', 'dataDirectory'];
const HEADER = "# Written at each start of the node's pod. Make changes in the values of the Helm chart.\n\n";

export type MemberIdentity = z.input<typeof identitySchema>;

export class NodeState {
  readonly paths: NodePaths;
  readonly isVoter: boolean;
  private readonly options: NodePodOptions;
  private readonly settings: object;
  private readonly addresses: Pick<FirstMember, 'control' | 'data'>;

  constructor(options: NodePodOptions) {
    const { address, port, host, voters, data } = options;
    const bracketed = isIPv6(address) ? `[${address}]` : address;
    const control = parseListenAddress(`${bracketed}:${port}`, '--address');
    this.options = options;
    this.paths = nodePaths(data, 'node');
    this.isVoter = voters.includes(host);
    this.settings = parseSettings(options.settings, bracketed);
    this.addresses = { control, data: nextPort(control) };
  }

  /** Returns the member with the store that it has last used, or null if the host has no member. */
  readIdentity(): z.output<typeof storedSchema> | null {
    const { config: file } = this.paths;
    if (!pathExists(file)) return null;
    try {
      return storedSchema.parse(parse(readFileSync(file, 'utf8')));
    } catch (cause) {
      const reason = cause instanceof z.ZodError ? z.prettifyError(cause) : (cause as Error).message;
      const hint = `restore the file, or move ${this.paths.directory} away so that the host joins as a new member`;
      throw new ArchipelagoError('corrupt', `cannot read ${file}: ${reason}`, { cause, hint });
    }
  }

  /** Returns the TCP ports of the host's member, also from the file of a later version. */
  readPorts(): number[] {
    return portsIn(parse(readFileSync(this.paths.config, 'utf8')));
  }

  firstMember(name: string, peerId: string): FirstMember {
    return { name, peerId, ...this.addresses };
  }

  /** Returns the configuration that `write` would store, with a placeholder for the identity. */
  planAnyMember(): NodeConfig {
    return parseConfig(this.toml({ name: 'unknown', clusterId: '0'.repeat(32) }), this.paths.config);
  }

  write(identity: MemberIdentity): NodeConfig {
    const text = this.toml(identity);
    const config = parseConfig(text, this.paths.config);
    // A node must be able to restart while its disk is full.
    if (!pathExists(config.file) || readFileSync(config.file, 'utf8') !== text) writeAtomically(config.file, text);
    return config;
  }

  /** Makes room for a new member. */
  setAside(): void {
    const former = join(this.options.data, 'former');
    rmSync(former, { recursive: true, force: true });
    renameSync(this.paths.directory, former);
    syncDirectoryBlocking(this.options.data);
  }

  private toml(identity: MemberIdentity): string {
    const { control: listen, data: dataListen } = this.addresses;
    const own = { host: this.options.host, voter: this.isVoter, listen, dataListen };
    return HEADER + stringify({ ...identity, ...own, ...this.settings });
  }
}

function portsIn(table: object): number[] {
  return Object.entries(table).flatMap(([key, value]) => {
    if (typeof value === 'object') return portsIn(value);
    const port = key === 'listen' || key === 'dataListen' ? /\d+$/.exec(String(value)) : null;
    return port === null ? [] : [Number(port[0])];
  });
}

/** A `listen` of the form `:PORT` gets the host's address. */
function parseSettings(json: string, host: string): object {
  const complete = (key: string, value: unknown) =>
    key === 'listen' && typeof value === 'string' && value.startsWith(':') ? host + value : value;
  let settings: unknown;
  try {
    settings = JSON.parse(json, complete);
  } catch (cause) {
    throw new ArchipelagoError('invalid-argument', '--settings is not JSON', { cause });
  }
  if (typeof settings !== 'object' || settings === null || Array.isArray(settings))
    throw new ArchipelagoError('invalid-argument', '--settings must be a JSON object');
  const reserved = RESERVED_KEYS.find((key) => key in settings);
  if (reserved === undefined) return settings;
  throw new ArchipelagoError('invalid-argument', `--settings must not set '${reserved}', which differs between hosts`);
}
