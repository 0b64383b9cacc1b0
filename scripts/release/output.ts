/** The directory of a release, which gets its name only when it is complete. */
import { chmodSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';

export interface Workspace {
  readonly scratch: string;
  /** The unfinished release. */
  readonly directory: string;
}

export type Step = readonly [title: string, run: () => void];

export async function writeRelease(output: string, stepsIn: (workspace: Workspace) => readonly Step[]): Promise<void> {
  // Ctrl-C ends the running tool, and this process stays to remove its files.
  const interruption = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
    process.on(signal, () => interruption.abort(new Error(`interrupted by ${signal}`)));
  process.umask(0o022);
  mkdirSync(dirname(output), { recursive: true });
  const scratch = mkdtempSync(join(tmpdir(), 'archipelago-release-'));
  const directory = mkdtempSync(join(dirname(output), '.unfinished-'));
  try {
    const steps = stepsIn({ scratch, directory });
    for (const [index, [title, run]] of steps.entries()) {
      process.stderr.write(`[${index + 1}/${steps.length}] ${title}\n`);
      run();
      // The steps block the event loop, which delivers the signals.
      await setTimeout(10);
      interruption.signal.throwIfAborted();
    }
    chmodSync(directory, 0o755);
    renameSync(directory, output);
  } finally {
    for (const path of [scratch, directory]) rmSync(path, { recursive: true, force: true });
  }
}
