/**
 * `archipelago cluster …`, `node …`, `up` and `down`. The handlers that start and stop daemons are injected, because
 * the CLI must not import src/node.
 */

import { type Command, InvalidArgumentError, Option } from 'commander';
import { currentContext, isRemote, refuseRemote } from '../../../api/client/locate.ts';
import type { CliHandlers } from '../../../api/host/commands.ts';
import { printDiagnostic } from '../../../terminal/output.ts';
import { addNodeList, addStatusCommand } from '../health/status.ts';
import { addGroup, addLeaf, type CliSession } from '../leaf.ts';
import { parseTimeout } from '../options/durations.ts';
import { addDrainCommands } from './drain.ts';
import { outputFor } from './handler-output.ts';
import {
  addEnable,
  addInit,
  type CephFlags,
  cephOf,
  cephOptions,
  type DiskCacheFlags,
  diskCacheOf,
  diskCacheOptions,
  newKeyFileOption,
} from './host-setup.ts';
import { addPrepareShutdown } from './host-shutdown.ts';
import { addHostsCommand } from './hosts.ts';
import { addRecover } from './recover.ts';

const DEFAULT_DIRECTORY = './archipelago-data';

/** The options under commander's names. */
interface UpFlags extends CephFlags, DiskCacheFlags {
  nodes?: number;
  data: string;
  store?: string;
  listen?: string;
  storeDirectory?: string;
  keyFile?: string;
  detach?: true;
  keepLevel?: true;
  timeout?: string;
}

/** Returns the `cluster` group, to which `members.ts` adds more commands. */
export function addClusterCommands(program: Command, session: CliSession, handlers: CliHandlers): Command {
  addUpAndDown(program, session, handlers);
  const cluster = addGroup(program, 'cluster', 'Manage cluster membership, upgrades and backups');
  addInit(cluster, session, handlers);
  addStatusCommand(cluster, session);
  const node = addGroup(program, 'node', 'Run, drain and recover individual nodes');
  addNodeList(node, session);
  addHostsCommand(node, session);
  addLeaf<{ config: string; front?: true; keepLevel?: true }>(node, session, {
    usage: 'start',
    summary: 'Run a node in the foreground',
    details:
      'Intended for systemd and containers. On SIGTERM the node hands its volumes over to other nodes and exits.',
    options: [
      configOption(),
      new Option('--front', "wait for this node's `node front`, so that restarts never close NBD connections"),
      new Option(
        '--keep-level',
        'keep a new cluster at feature level 7, so that version 0.7.0 can join; set it on all initial members',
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
    summary: "Hold a node's NBD connections open across restarts",
    details:
      'Run the front as a separate service with the same configuration, and start it before `node start`. ' +
      'See docs/reference/nbd.md.',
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
  addDrainCommands(node, session);
  return cluster;
}

const configOption = () =>
  new Option('--config <file>', 'path to node.toml; see docs/reference/configuration.md').makeOptionMandatory();

const dataOption = () => new Option('--data <dir>', 'cluster data directory').default(DEFAULT_DIRECTORY);

function addUpAndDown(program: Command, session: CliSession, handlers: CliHandlers): void {
  addLeaf<UpFlags>(program, session, {
    usage: 'up',
    summary: 'Start or resume a cluster on this host',
    details:
      'The first run creates the data directory and a cluster at the latest feature level. A slow start reports ' +
      'progress on standard error. The command also waits up to a minute for the object gateway, and warns if ' +
      'that does not respond. Without --detach the cluster runs until Ctrl-C. To run a node under systemd, ' +
      'use `cluster init`.',
    options: [
      new Option('--nodes <count>', 'number of nodes: 1, 3, 5 or 7 (default: 3)').argParser(wholeNumber),
      dataOption(),
      new Option('--store <kind>', 'store backend; memory supports one node only (default: file)').choices([
        'file',
        'memory',
        'rados',
      ]),
      new Option('--store-directory <dir>', 'directory of the `file` store (default: inside the data directory)'),
      new Option(
        '--listen <multiaddr>',
        'address at which nodes on other hosts reach the first node, for example /ip4/10.0.0.1/tcp/7001',
      ),
      ...cephOptions('Ceph configuration file, for --store rados'),
      ...diskCacheOptions(),
      newKeyFileOption(),
      new Option('--detach', 'run in the background, and return when the cluster has a leader and every node responds'),
      new Option(
        '--timeout <time>',
        'fail if the cluster is not ready within this time: seconds, or a duration such as 10m (default: ' +
          'wait while the nodes make progress)',
      ),
      new Option('--keep-level', 'stay at feature level 7, so that a downgrade to 0.7.0 remains possible'),
    ],
    examples: [
      'up',
      'up --nodes 1 --store memory',
      'up --data /srv/archipelago --detach --json',
      'up --detach --timeout 10m',
      'up --key-file store.key',
      'up --nodes 1 --listen /ip4/10.0.0.1/tcp/7001 --store-directory /mnt/archipelago',
      'up --store rados --ceph-conf /etc/ceph/ceph.conf --ceph-user client.archipelago --ceph-namespace prod',
      'up --store rados --ceph-conf /etc/ceph/ceph.conf --disk-cache /mnt/ssd --disk-cache-size 100G',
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
        keyFile,
        data,
      } = options;
      if (isRemote({}, currentContext()))
        printDiagnostic('warning: ARCHIPELAGO_URL is set, so other commands will not use this cluster', 'warn');
      const storage = { store, storeDirectory, ceph: cephOf(options), diskCache: diskCacheOf(options), keyFile };
      const timeoutMs = options.timeout === undefined ? null : parseTimeout(options.timeout);
      await handlers.up(
        { directory: data, nodes, ...storage, listen, detach, keepLevel, timeoutMs },
        outputFor(asJson),
      );
      return null;
    },
  });
  const down = addLeaf<{ data: string }>(program, session, {
    usage: 'down',
    summary: 'Gracefully stop a cluster started with `up`',
    details: 'The data is kept; `archipelago up` starts the cluster again.',
    options: [dataOption()],
    examples: ['down', 'down --data /srv/archipelago'],
    local: true,
    async run({ options, asJson }) {
      if (down.getOptionValueSource('data') === 'default')
        refuseRemote('down', {}, currentContext(), 'to stop a cluster on this host, name its directory with --data');
      await handlers.down(options.data, outputFor(asJson));
      return null;
    },
  });
}

function wholeNumber(text: string): number {
  if (!/^\d+$/.test(text)) throw new InvalidArgumentError('It is not a whole number.');
  return Number(text);
}
