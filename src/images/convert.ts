/** Copies images in QEMU's formats with qemu-img. Passing the data through this process would double the time. */
import { spawn } from 'node:child_process';
import { ArchipelagoError, isOutOfSpace, systemErrorIn } from '../base/index.ts';
import type { CopyOptions } from './copy.ts';
import { cannotStart } from './qemu-nbd.ts';

export interface ConvertOptions extends Pick<CopyOptions, 'onProgress'> {
  readonly signal: AbortSignal;
}

/**
 * Runs `qemu-img convert`, which syncs its output only if `args` set a cache mode such as `-t writeback`. `what` names
 * the operation in error messages.
 */
export async function convert(
  args: readonly string[],
  what: string,
  dataBytes: number,
  { signal, onProgress }: ConvertOptions,
): Promise<void> {
  signal.throwIfAborted();
  // A separate process group, so that Ctrl-C reaches only this process.
  const child = spawn('qemu-img', ['convert', '-p', ...args], {
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
    env: { ...process.env, LC_ALL: 'C' },
  });
  const stop = () => void child.kill();
  signal.addEventListener('abort', stop, { once: true });
  let stderrText = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderrText = (stderrText + text).slice(0, 2_000);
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
      stderrText
        .trim()
        .replace(/^qemu-img: /, '')
        .replaceAll('\n', '; ') || `qemu-img exited with status ${status}`
    }`;
    throw new ArchipelagoError(isOutOfSpace(systemErrorIn(stderrText)) ? 'no-space' : 'io-error', message);
  } finally {
    signal.removeEventListener('abort', stop);
  }
}
