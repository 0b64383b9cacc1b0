/** Starting the program that keeps a device. */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ArchipelagoError, type ErrorCode } from '../../base/index.ts';

const PROGRAM = join(import.meta.dirname, 'keeper.pl');

/** Of the keeper's exit statuses. */
const CODES: Readonly<Record<number, ErrorCode>> = { 3: 'not-found', 5: 'unavailable' };
const HAS_ANOTHER = 4;

/** Resolves when the device is there, or with `forget` gone. False: another keeper has this volume, or is about to. */
export async function startKeeper(values: Readonly<Record<string, string>>): Promise<boolean> {
  const words = [
    'perl',
    PROGRAM,
    ...Object.entries(values).flatMap(([name, value]) => [name, encodeURIComponent(value)]),
  ];
  const [program, ...args] = [...unitOf(values['id']!), ...words];
  // A session of its own: no Ctrl-C on a terminal is for it. Freed buffers of large requests go back to the kernel.
  const child = spawn(program!, args, {
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, MALLOC_MMAP_THRESHOLD_: '65536' },
  });
  let complaint = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    complaint = (complaint + text).slice(-2_000);
  });
  const ended = once(child, 'close').then(([status]) => status as number | null);
  // All that it ever says there.
  const ready = once(child.stdout, 'data').then(() => 'ready' as const);
  const outcome = await Promise.race([ready, ended]);
  if (outcome === 'ready') {
    // It goes on without this process, which may end.
    child.stderr.destroy();
    child.unref();
    return true;
  }
  if (outcome === 0) return true;
  if (outcome === HAS_ANOTHER) return false;
  throw new ArchipelagoError(
    CODES[outcome ?? 1] ?? 'io-error',
    complaint.trim() || `the device's keeper ended with status ${outcome}`,
  );
}

/**
 * Where systemd runs, a scope of its own: else the keeper would end with the service that asked for the device. It is
 * not ended at a shutdown before what is mounted.
 */
function unitOf(id: string): string[] {
  if (!existsSync('/run/systemd/system')) return [];
  // Several processes may start a keeper for one volume at once, and systemd refuses a name that is taken.
  const unit = `archipelago-device-${id}-${randomUUID().slice(0, 8)}`;
  return [
    'systemd-run',
    '--scope',
    '--quiet',
    '--collect',
    `--unit=${unit}`,
    '--property=DefaultDependencies=no',
    '--',
  ];
}
