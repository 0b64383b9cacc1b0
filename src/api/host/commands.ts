/** The contract between the CLI and the commands that install, start and recover nodes on this host. */
import type { Doctor } from './doctor.ts';
import type { KubernetesPods } from './kubernetes.ts';
import type { Recover, Restore } from './recovery.ts';

/** The output interface of the injected command handlers. */
export interface CliOutput {
  /** Prints the command's single result, as JSON or as text. */
  result(json: unknown, text: string): void;
  /** Prints a progress line on standard error; suppressed by --json. */
  note(line: string): void;
}

export interface ServiceOptions {
  /** The system user of a new node; null for the default. */
  user: string | null;
  /** How long to wait until the node is ready; null for the default. */
  timeoutMs: number | null;
}

export interface GatewayOptions {
  listen: string;
  cert: string | null;
  key: string | null;
  insecure: boolean;
  /** The listen address of the files page. */
  files?: string;
}

export interface DiskCacheOptions {
  directory: string;
  sizeBytes: number;
}

/** These are also the options under commander's names. */
export interface PlacementOptions {
  zone?: string;
  voter?: boolean;
}

/** Returns only the settings that differ from their defaults, as node.toml has them. */
export function placementOf({ zone, voter }: PlacementOptions): PlacementOptions {
  return { ...(zone !== undefined && { zone }), ...(voter === false && { voter }) };
}

export interface InitOptions extends ServiceOptions, PlacementOptions {
  name: string;
  listen: string;
  dataListen: string | null;
  store: string;
  storeDirectory: string | null;
  ceph: CephOptions;
  objects: GatewayOptions | null;
  diskCache?: DiskCacheOptions | undefined;
  keyFile?: string | undefined;
}

/** Location of a `rados` store. A field is null if its option was not given. */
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
  diskCache?: DiskCacheOptions | undefined;
  keyFile?: string | undefined;
  /** Address at which nodes on other hosts reach the first node. */
  listen: string | null;
  storeDirectory: string | null;
  detach: boolean;
  /** Keeps the current feature level, so that the cluster can still be downgraded. */
  keepLevel: boolean;
  /** Limit for the whole start; null waits as long as the nodes make progress. */
  timeoutMs: number | null;
}

export interface JoinOptions extends Partial<ServiceOptions>, PlacementOptions {
  /** `-` for standard input. */
  token: string;
  name: string;
  /** Null without --data. */
  directory: string | null;
  listen: string | null;
  dataListen: string | null;
  storeDirectory: string | null;
  objects?: GatewayOptions | null;
  diskCache?: DiskCacheOptions | undefined;
  keyFile?: string | undefined;
}

export interface StartOptions {
  /** Wait for the node's front (its NBD connection holder). */
  front: boolean;
  /** A new cluster stays at the lowest feature level at which a node serves. */
  keepLevel: boolean;
  /** Delays or anticipates the stop that a signal requests. Resolves to its cause. */
  whenToStop?: (signal: Promise<string>) => Promise<string>;
}

export interface CliHandlers extends KubernetesPods {
  /** Runs one daemon until it is stopped. */
  start(configFile: string, options: StartOptions): Promise<void>;
  /** Runs the front, which holds a node's NBD connections, until it is stopped. */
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
