/**
 * Starts the device helper, keeper.pl. A container's processes end with it, so in a pod the service at
 * $ARCHIPELAGO_HELPER_SOCKET starts the helper instead.
 */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ArchipelagoError, type ErrorCode, isSystemError } from '../../base/index.ts';

const PROGRAM = join(import.meta.dirname, 'keeper.pl');

/** Error codes by the helper's exit status. */
const CODES: Readonly<Record<number, ErrorCode>> = { 3: 'not-found', 5: 'unavailable' };
const ALREADY_RUNNING = 4;
/** Longer than a helper waits for its node. */
const SERVICE_TIMEOUT_MS = 90_000;

/** The arguments of keeper.pl. */
export type HelperValues = Readonly<Record<string, string>>;

/**
 * Resolves when the device exists or, with `forget`, has been removed. Resolves to false if another helper has this
 * volume or is starting.
 */
export async function startHelper(values: HelperValues): Promise<boolean> {
  const socketPath = process.env['ARCHIPELAGO_HELPER_SOCKET'];
  if (!socketPath) return spawnHelper(values);
  const { callJson } = await import('../json-http.ts');
  const server = "this host's pod of the device helpers";
  return (await callJson({ server, socketPath, body: values, timeoutMs: SERVICE_TIMEOUT_MS })) === true;
}

/** The caller must have checked that the helper is running. It may have exited since. */
export function signalHelper({ helperPid }: { readonly helperPid: number }, signal: NodeJS.Signals): void {
  try {
    process.kill(helperPid, signal);
  } catch (error) {
    if (!isSystemError(error, 'ESRCH')) throw error;
  }
}

/** Like `startHelper`, but always as a child of this process. */
export async function spawnHelper(values: HelperValues): Promise<boolean> {
  const words = [
    'perl',
    PROGRAM,
    ...Object.entries(values).flatMap(([name, value]) => [name, encodeURIComponent(value)]),
  ];
  const [program, ...args] = [...unitOf(values['id']!), ...words];
  // A separate session shields the helper from Ctrl-C. The malloc threshold returns large freed buffers to the kernel.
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
  // The helper writes to standard output only once, when it is ready.
  const ready = once(child.stdout, 'data').then(() => 'ready' as const);
  const outcome = await Promise.race([ready, ended]);
  if (outcome === 'ready') {
    // The helper outlives this process.
    child.stderr.destroy();
    child.unref();
    return true;
  }
  if (outcome === 0) return true;
  if (outcome === ALREADY_RUNNING) return false;
  throw new ArchipelagoError(
    CODES[outcome ?? 1] ?? 'io-error',
    complaint.trim() || `the device helper ${outcome === null ? 'was killed' : `exited with status ${outcome}`}`,
  );
}

/**
 * Returns the command prefix that runs the helper in its own systemd scope, so that it does not stop with the service
 * that mapped the device. At shutdown the scope is not stopped before the mounts.
 */
function unitOf(id: string): string[] {
  if (!existsSync('/run/systemd/system')) return [];
  // Several processes may start a helper for one volume at once, and systemd rejects a duplicate unit name.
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
