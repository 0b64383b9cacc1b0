/** The node.toml of a simulated node. No socket or store that it names is ever opened. */
import { join } from 'node:path';
import { type NodeConfig, parseConfig } from '../../../../src/daemon/config.ts';
import { LATEST_LEVEL, versionOf } from '../../../../src/registry/levels.ts';
import type { Logging } from '../../logging.ts';

export const VERSION = versionOf(LATEST_LEVEL);

export interface Settings {
  /** Garbage collection also runs by itself, shortly after each removal, and so do periodic scrubs. */
  readonly collectsByItself: boolean;
  /** Replaces the default of `gc.intervalMs` if garbage collection runs by itself. */
  readonly gcIntervalMs?: number;
  /** Seeds the delays of log entries and of registry notices. Without it, both arrive at once. */
  readonly lagSeed?: number;
  /** Without it, leases never end. */
  readonly leaseMs?: number;
  /** Enables more cells in each block, merges and tiny leaves. */
  readonly isAged?: boolean;
  /** With it, volumes have write logs. */
  readonly logging?: Logging;
  readonly isEncrypted?: boolean;
  /** The store can have storage classes. */
  readonly hasClasses?: boolean;
  readonly clusterId?: string;
}

export function configOf(name: string, settings: Settings, directory = '/nonexistent'): NodeConfig {
  const { collectsByItself, gcIntervalMs = 600_000, isAged, clusterId = 'a'.repeat(32) } = settings;
  const text = `
    name = "${name}"
    clusterId = "${clusterId}"
    listen = "/ip4/127.0.0.1/tcp/7001"
    dataListen = "/ip4/127.0.0.1/tcp/7002"
    ioTimeoutMs = 5000
    store = { kind = "file", directory = "store" }
    volume = { ${isAged ? '' : 'mergeBytesPerSecond = 0'} }
    scrub = { intervalMs = ${collectsByItself ? 600_000 : 0} }
    gc = { intervalMs = ${collectsByItself ? gcIntervalMs : 0} }`;
  return parseConfig(text, join(directory, 'node.toml'));
}
