/**
 * `archipelago cluster …`, `node …`, `up` and `down`. What starts and stops daemons is handed in: this folder knows
 * nothing of them.
 */
import { type Command, InvalidArgumentError, Option } from 'commander';
import type { ClusterView } from '../../api/admin.ts';
import type { Doctor } from './doctor.ts';
import { parseTimeout } from './durations.ts';
import { type CliOutput, outputFor } from './handler-output.ts';
import {
  addEnable,
  addInit,
  type CephFlags,
  cephOf,
  cephOptions,
  type GatewayOptions,
  type InitOptions,
  type ServiceOptions,
} from './host-setup.ts';
import { addPrepareShutdown } from './host-shutdown.ts';
import { addGroup, addLeaf, type CliSession } from './leaf.ts';
import { addRecover, type Recover } from './recover.ts';
import type { Restore } from './restore.ts';
import { clusterReport } from './views.ts';

const DEFAULT_DIRECTORY = './archipelago-data';

export type { CliOutput };

/** Where the store `rados` is; null where the command line says nothing. */
export interface CephOptions {
  conf: string | null;
  user: string | null;
  mapsPool: string | null;
  blocksPool: string | null;
  namespace: string | null;
}

export interface UpOptions {
  directory: string;
  nodes: number | null;
  store: string | null;
  ceph: CephOptions;
  /** Where nodes of other hosts reach the first one. */
  listen: string | null;
  storeDirectory: string | null;
  detach: boolean;
  /** Leaves the feature level as it is, so that an older version can go on with the cluster. */
  keepLevel: boolean;
  /** Limit for the whole start; null waits as long as the nodes make progress. */
  timeoutMs: number | null;
}

/** As commander calls the options. */
interface UpFlags extends CephFlags {
  nodes?: number;
  data: string;
  store?: string;
  listen?: string;
  storeDirectory?: string;
  detach?: true;
  keepLevel?: true;
  timeout?: string;
}

export interface JoinOptions extends Partial<ServiceOptions> {
  /** `-` for standard input. */
  token: string;
  name: string;
  /** Null without --data. */
  directory: string | null;
  listen: string | null;
  dataListen: string | null;
  storeDirectory: string | null;
  objects?: GatewayOptions | null;
}

export interface StartOptions {
  /** The daemon waits for the front that keeps its connections. */
  front: boolean;
  /** A new cluster stays at feature level 1. */
  keepLevel: boolean;
}

export interface CliHandlers {
  /** Runs one daemon until it is stopped. */
  start(configFile: string, options: StartOptions): Promise<void>;
  /** Keeps a node's connections until it is stopped. */
  front(configFile: string): Promise<void>;
  up(options: UpOptions, output: CliOutput): Promise<void>;
  down(directory: string, output: CliOutput): Promise<void>;
  join(options: JoinOptions, output: CliOutput): Promise<void>;
  init(options: InitOptions, output: CliOutput): Promise<void>;
  enable(options: ServiceOptions & { name: string }, output: CliOutput): Promise<void>;
  readonly doctor: Doctor;
  readonly recover: Recover;
  readonly restore: Restore;
}

/** Returns the group `cluster`, which has more commands in `members.ts`. */
export function addClusterCommands(program: Command, session: CliSession, handlers: CliHandlers): Command {
  addStarting(program, session, handlers);
  const cluster = addGroup(program, 'cluster', 'The cluster as a whole');
  addInit(cluster, session, handlers);
  addLeaf(cluster, session, {
    usage: 'status',
    summary: 'Show nodes, leader, quorum and store',
    details: 'Answered without a quorum too.',
    examples: ['cluster status', 'cluster status --node n2 --json'],
    async run({ ask }) {
      const view = await ask<ClusterView>('GET', '/v1/cluster');
      return { json: view, text: clusterReport(view) };
    },
  });
  const node = addGroup(program, 'node', 'Single nodes');
  addLeaf<{ config: string; front?: true; keepLevel?: true }>(node, session, {
    usage: 'start',
    summary: 'Run one daemon in the foreground',
    details: 'For systemd and containers. SIGTERM hands its volumes over to other nodes and stops it.',
    options: [
      configOption(),
      new Option('--front', "wait for the node's `node front`, so that no restart closes a connection"),
      new Option(
        '--keep-level',
        'on all first members of a new cluster: stay at feature level 1, so that older versions can join',
      ),
    ],
    examples: ['node start --config /etc/archipelago/node.toml'],
    local: true,
    async run({ options }) {
      await handlers.start(options.config, { front: options.front === true, keepLevel: options.keepLevel === true });
      return null;
    },
  });
  addLeaf<{ config: string }>(node, session, {
    usage: 'front',
    summary: "Keep a node's NBD connections while it restarts",
    details:
      'A service of its own, started before `node start` and with the same configuration; see docs/guides/guests.md.',
    options: [configOption()],
    examples: ['node front --config /etc/archipelago/node.toml'],
    local: true,
    async run({ options }) {
      await handlers.front(options.config);
      return null;
    },
  });
  addEnable(node, session, handlers);
  addPrepareShutdown(node, session);
  addRecover(node, session, handlers.recover);
  addLeaf(node, session, {
    usage: 'drain <node>',
    summary: 'Hand all volumes of a node over to the others',
    details:
      'The object index moves too. Until it is restarted, the node takes the index back only if all other nodes are drained or unreachable.',
    examples: ['node drain n2'],
    async run({ args, ask }) {
      const view = await ask<{ node: string; moved: number }>('POST', '/v1/node/drain', { node: args[0]! });
      return { json: view, text: `Moved ${view.moved} volume${view.moved === 1 ? '' : 's'} off ${view.node}.` };
    },
  });
  return cluster;
}

const configOption = () =>
  new Option('--config <file>', 'its node.toml; see docs/reference/configuration.md').makeOptionMandatory();

const dataOption = () => new Option('--data <dir>', 'the directory of the cluster').default(DEFAULT_DIRECTORY);

function addStarting(program: Command, session: CliSession, handlers: CliHandlers): void {
  addLeaf<UpFlags>(program, session, {
    usage: 'up',
    summary: 'Start a cluster on this host, or go on with one',
    details:
      'The first run creates the directory and a cluster at the newest feature level. A slow start prints its progress on standard error. Without ' +
      '--detach it runs until Ctrl-C. For a node that systemd runs, use `cluster init`.',
    options: [
      new Option('--nodes <count>', '1, 3, 5 or 7 (default: 3)').argParser(wholeNumber),
      dataOption(),
      new Option('--store <kind>', 'file, memory (one node only) or rados (default: file)').choices([
        'file',
        'memory',
        'rados',
      ]),
      new Option('--store-directory <dir>', 'where the store `file` is (default: in the data directory)'),
      new Option(
        '--listen <multiaddr>',
        'for a first node that others of other hosts join: where they reach it, as /ip4/10.0.0.1/tcp/7001',
      ),
      ...cephOptions("Ceph's configuration, for --store rados"),
      new Option('--detach', 'return as soon as the cluster has a leader and every node answers'),
      new Option(
        '--timeout <time>',
        'give up if the cluster is not ready by then: seconds, or a number with s, m, h or d (default: wait while the nodes make progress)',
      ),
      new Option(
        '--keep-level',
        'after an upgrade: use nothing new yet, so that the older version can go on with the cluster',
      ),
    ],
    examples: [
      'up',
      'up --nodes 1 --store memory',
      'up --data /srv/archipelago --detach --json',
      'up --detach --timeout 10m',
      'up --nodes 1 --listen /ip4/10.0.0.1/tcp/7001 --store-directory /mnt/archipelago',
      'up --store rados --ceph-conf /etc/ceph/ceph.conf --ceph-user client.archipelago --ceph-namespace prod',
    ],
    local: true,
    async run({ options, asJson }) {
      const {
        nodes = null,
        store = null,
        listen = null,
        storeDirectory = null,
        detach = false,
        keepLevel = false,
        data,
      } = options;
      const ceph = cephOf(options);
      const timeoutMs = options.timeout === undefined ? null : parseTimeout(options.timeout);
      await handlers.up(
        { directory: data, nodes, store, ceph, listen, storeDirectory, detach, keepLevel, timeoutMs },
        outputFor(asJson),
      );
      return null;
    },
  });
  addLeaf<{ data: string }>(program, session, {
    usage: 'down',
    summary: 'Stop the cluster of a directory, cleanly',
    details: 'Its data stays; `archipelago up` goes on with it.',
    options: [dataOption()],
    examples: ['down', 'down --data /srv/archipelago'],
    local: true,
    async run({ options, asJson }) {
      await handlers.down(options.data, outputFor(asJson));
      return null;
    },
  });
}

function wholeNumber(text: string): number {
  if (!/^\d+$/.test(text)) throw new InvalidArgumentError('It is not a whole number.');
  return Number(text);
}
