/**
 * What QEMU reads or writes in a format of its own it copies by itself: another process on the way would take as long
 * again.
 */
import { spawn } from 'node:child_process';
import { ArchipelagoError } from '../base/index.ts';
import type { CopyOptions } from './copy.ts';
import { cannotStart } from './qemu-nbd.ts';

export interface Following extends Pick<CopyOptions, 'onProgress'> {
  readonly signal: AbortSignal;
}

/** Runs `qemu-img convert` to its end, when all is synced. `what` names the work in messages. */
export async function convert(
  args: readonly string[],
  what: string,
  dataBytes: number,
  { signal, onProgress }: Following,
): Promise<void> {
  signal.throwIfAborted();
  // A process group of its own: Ctrl-C on the terminal is for us.
  const child = spawn('qemu-img', ['convert', '-p', '-t', 'writeback', ...args], {
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
    env: { ...process.env, LC_ALL: 'C' },
  });
  const stop = () => void child.kill();
  signal.addEventListener('abort', stop, { once: true });
  let said = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    said = (said + text).slice(0, 2_000);
  });
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    const percent = /.*\((\d+\.\d+)\/100%\)/s.exec(text)?.[1];
    if (percent !== undefined)
      onProgress?.({ doneBytes: Math.round((dataBytes * Number(percent)) / 100), totalBytes: dataBytes });
  });
  try {
    const status = await new Promise<number | null>((resolve, reject) => {
      child.once('error', (error: NodeJS.ErrnoException) => reject(cannotStart('qemu-img', error)));
      child.once('close', resolve);
    });
    signal.throwIfAborted();
    if (status === 0) return;
    const message = `${what}: ${
      said
        .trim()
        .replace(/^qemu-img: /, '')
        .replaceAll('\n', '; ') || `qemu-img ended with ${status}`
    }`;
    throw new ArchipelagoError(/No space left/.test(said) ? 'no-space' : 'io-error', message);
  } finally {
    signal.removeEventListener('abort', stop);
  }
}
