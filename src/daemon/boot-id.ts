/** The kernel's boot id. Two processes with the same boot id run on the same host, in the same boot. */
import { readFileSync } from 'node:fs';
import type { NodeConfig } from './config.ts';

let known: string | null = null;

export function bootId(): string {
  known ??= readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim();
  return known;
}

/**
 * Returns the boot id under which journals are written and read. A write that a storage server has acknowledged is
 * durable, whichever host wrote it. Without a server, all nodes of the store share one host.
 */
export function journalBootId({ store, clusterId }: NodeConfig, hostBootId: string): string {
  const hasServer = store.kind === 'rados' || (store.kind === 'file' && store.sharedDirectory);
  return hasServer ? clusterId : hostBootId;
}
