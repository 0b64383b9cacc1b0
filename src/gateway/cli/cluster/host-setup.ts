/** `archipelago cluster init` and `node enable`, and the options that they share with `cluster join` and `up`. */
import { type Command, Option } from 'commander';
import {
  type CephOptions,
  type CliHandlers,
  type DiskCacheOptions,
  type GatewayOptions,
  type PlacementOptions,
  placementOf,
  type ServiceOptions,
} from '../../../api/host/commands.ts';
import { parseArgument } from '../../../api/text/arguments.ts';
import { parseSize } from '../../../api/text/quantities.ts';
import { ArchipelagoError } from '../../../base/index.ts';
import { addLeaf, type CliSession } from '../leaf.ts';
import { parseTimeout } from '../options/durations.ts';
import { outputFor } from './handler-output.ts';

/** The `…Flags` types have the options under commander's names. */
export interface ServiceFlags {
  user?: string;
  timeout?: string;
}

export interface GatewayFlags {
  objects?: string;
  objectsCert?: string;
  objectsKey?: string;
  objectsInsecure?: true;
  files?: string;
}

export interface CephFlags {
  cephConf?: string;
  cephUser?: string;
  cephMapsPool?: string;
  cephBlocksPool?: string;
  cephNamespace?: string;
}

export interface DiskCacheFlags {
  diskCache?: string;
  diskCacheSize?: string;
}

interface InitFlags extends PlacementOptions, ServiceFlags, GatewayFlags, CephFlags, DiskCacheFlags {
  name: string;
  listen: string;
  dataListen?: string;
  store: string;
  storeDirectory?: string;
  keyFile?: string;
}

export function addInit(cluster: Command, session: CliSession, handlers: CliHandlers): void {
  addLeaf<InitFlags>(cluster, session, {
    usage: 'init',
    summary: 'Create a cluster and run its first node as a systemd service',
    details:
      'Requires root and systemd. Checks access to the store, creates the node in /srv/archipelago-data, enables ' +
      'and starts its units, and waits until the node is ready. It is safe to repeat, also after an ' +
      'interruption. See docs/reference/hosts.md.',
    options: [
      new Option(
        '--listen <address>',
        'address at which other nodes reach this one: IP, IP:PORT or a multiaddr (default port: 7001)',
      ).makeOptionMandatory(),
      new Option('--data-listen <address>', "address of the node's data process (default: the next port)"),
      new Option('--name <name>', 'node name').default('n1'),
      zoneOption(),
      new Option('--store <kind>', 'store backend').choices(['file', 'rados']).default('file'),
      new Option(
        '--store-directory <dir>',
        'directory of the `file` store; must be empty or new, and mounted on all hosts',
      ),
      ...cephOptions('Ceph configuration file, for --store rados (default: /etc/ceph/ceph.conf)'),
      ...diskCacheOptions(),
      newKeyFileOption(),
      ...gatewayOptions(),
      ...serviceOptions(),
    ],
    examples: [
      'cluster init --listen 10.0.0.1 --store-directory /mnt/archipelago',
      'cluster init --listen 10.0.0.1 --store rados --ceph-user client.archipelago --ceph-namespace prod',
      'cluster init --listen 10.0.0.1 --store-directory /mnt/archipelago --key-file /etc/archipelago/store.key',
      'cluster init --listen 10.0.0.1 --store-directory /mnt/archipelago --objects 10.0.0.1:443 --objects-cert ' +
        'cert.pem --objects-key key.pem',
    ],
    local: true,
    async run({ options, asJson }) {
      const { name, listen, dataListen = null, store, storeDirectory = null } = options;
      const node = {
        name,
        listen,
        dataListen,
        store,
        storeDirectory,
        ceph: cephOf(options),
        objects: gatewayOf(options),
        diskCache: diskCacheOf(options),
        keyFile: options.keyFile,
      };
      await handlers.init({ ...node, ...placementOf(options), ...serviceOf(options) }, outputFor(asJson));
      return null;
    },
  });
}

export function addEnable(node: Command, session: CliSession, handlers: CliHandlers): void {
  addLeaf<ServiceFlags>(node, session, {
    usage: 'enable <node>',
    summary: 'Run a node in /srv/archipelago-data as a systemd service',
    details:
      'Requires root and systemd. Checks access to the store, writes the drop-ins, enables and starts the units, ' +
      'and waits until the node is ready. `cluster init` and `cluster join` do this automatically; run it ' +
      'again after changing paths or ports in node.toml. A node that has run before keeps its system user.',
    options: serviceOptions(),
    examples: ['node enable n1'],
    local: true,
    async run({ args, options, asJson }) {
      await handlers.enable({ name: args[0]!, ...serviceOf(options) }, outputFor(asJson));
      return null;
    },
  });
}

export const userOption = () =>
  new Option(
    '--user <user>',
    'system user for a new node; root runs unconfined (default: archipelago with the Debian package, otherwise root)',
  );

export function serviceOptions(): Option[] {
  return [
    userOption(),
    new Option('--timeout <time>', 'how long to wait for the node: seconds, or a duration such as 10m (default: 5m)'),
  ];
}

export function serviceOf({ user, timeout }: ServiceFlags): ServiceOptions {
  return { user: user ?? null, timeoutMs: timeout === undefined ? null : parseTimeout(timeout) };
}

export function newKeyFileOption(): Option {
  return new Option(
    '--key-file <file>',
    "encrypt a new cluster's store with the key in this file; if the key is lost, all data is lost",
  );
}

export function zoneOption(): Option {
  return new Option('--zone <name>', "the node's failure domain, such as a rack; the voters are spread over the zones");
}

export function gatewayOptions(): Option[] {
  return [
    new Option('--objects <host:port>', 'listen address of the object gateway (default: no gateway)'),
    new Option('--objects-cert <file>', 'TLS certificate chain of the object gateway (PEM)'),
    new Option('--objects-key <file>', 'TLS private key of the object gateway (PEM)'),
    new Option('--objects-insecure', 'allow the object gateway to serve other hosts without TLS'),
    new Option('--files <host:port>', "listen address of the files page, with the gateway's TLS (default: no page)"),
  ];
}

export function gatewayOf(flags: GatewayFlags): GatewayOptions | null {
  const { objects, objectsCert, objectsKey, objectsInsecure, files } = flags;
  if (objects !== undefined)
    return {
      listen: objects,
      cert: objectsCert ?? null,
      key: objectsKey ?? null,
      insecure: objectsInsecure === true,
      ...(files !== undefined && { files }),
    };
  if (files !== undefined) throw new ArchipelagoError('invalid-argument', '--files needs --objects HOST:PORT');
  if ((objectsCert ?? objectsKey ?? objectsInsecure) === undefined) return null;
  throw new ArchipelagoError(
    'invalid-argument',
    '--objects-cert, --objects-key and --objects-insecure need --objects HOST:PORT',
  );
}

export function cephOptions(confDescription: string): Option[] {
  return [
    new Option('--ceph-conf <file>', confDescription),
    new Option('--ceph-user <name>', 'Ceph user, as client.NAME (default: client.admin)'),
    new Option('--ceph-maps-pool <pool>', 'RADOS pool for maps and journals (default: maps)'),
    new Option('--ceph-blocks-pool <pool>', 'RADOS pool for data blocks (default: blocks)'),
    new Option('--ceph-namespace <name>', 'RADOS namespace in both pools (default: the cluster id)'),
  ];
}

export function cephOf(flags: CephFlags): CephOptions {
  const { cephConf: conf = null, cephUser: user = null, cephNamespace: namespace = null } = flags;
  const { cephMapsPool: mapsPool = null, cephBlocksPool: blocksPool = null } = flags;
  return { conf, user, mapsPool, blocksPool, namespace };
}

export function diskCacheOptions(): Option[] {
  return [
    new Option(
      '--disk-cache <dir>',
      'directory on a local SSD for a read cache of Ceph; each node gets a subdirectory',
    ),
    new Option('--disk-cache-size <size>', 'size of the disk cache of each node, such as 200G'),
  ];
}

export function diskCacheOf({ diskCache, diskCacheSize }: DiskCacheFlags): DiskCacheOptions | undefined {
  if (diskCache === undefined && diskCacheSize === undefined) return undefined;
  if (!diskCache || diskCacheSize === undefined)
    throw new ArchipelagoError('invalid-argument', '--disk-cache and --disk-cache-size must be used together', {
      hint: 'for example --disk-cache /mnt/ssd --disk-cache-size 200G',
    });
  return { directory: diskCache, sizeBytes: parseArgument('--disk-cache-size', diskCacheSize, parseSize) };
}
