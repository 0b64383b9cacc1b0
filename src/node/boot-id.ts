/** The kernel's boot id. Two processes with the same boot id run on the same host, in the same boot. */
import { readFileSync } from 'node:fs';

let known: string | null = null;

export function bootId(): string {
  known ??= readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim();
  return known;
}
