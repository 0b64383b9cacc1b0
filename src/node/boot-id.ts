/**
 * Which boot of the host this is. Two processes are on the same host, as long as it runs, when it is equal for both.
 */
import { readFileSync } from 'node:fs';

let known: string | null = null;

export function bootId(): string {
  known ??= readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim();
  return known;
}
