/** The child process that runs syncfs. */
import { spawn } from 'node:child_process';
import { chmodSync, existsSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  NoMarkerError,
  NotRunError,
  requireSyncPrograms,
  runSyncfs,
} from '../../../src/blocker/file/system/syncfs-command.ts';
import type { FileVolumeStore } from '../../../src/blocker/file/volume-store.ts';
import { done, epochOf, generationOf, owner, pattern, volumeId } from '../../contract/store-support.ts';
import { pathWith } from '../../support/search-path.ts';
import { waitFor } from '../../support/wait.ts';
import { freshDirectory, openFiles, realClock, removeDirectory } from '../support.ts';

const directory = freshDirectory();
afterEach(() => removeDirectory(directory));

it('completes and records its success after its parent has been killed', async () => {
  const at = (name: string) => join(directory, name);
  // A stub of the `sync` program, whose duration the test controls.
  writeFileSync(at('sync'), '#!/bin/sh\ntouch "$2/begun"\nwhile ! [ -e "$2/go" ]; do sleep 0.01; done\n', {
    mode: 0o755,
  });
  const module = new URL('../../../src/blocker/file/system/file-system.ts', import.meta.url).href;
  const script = `
    const { systemFiles } = await import('${module}');
    await systemFiles.syncfs('${directory}', '${at('marker')}');`;
  const env = { ...process.env, PATH: `${directory}:${process.env['PATH']}` };
  const child = spawn(process.execPath, ['--input-type=module', '--eval', script], {
    env,
    detached: true,
    stdio: 'ignore',
  });
  await waitFor(() => expect(existsSync(at('begun'))).toBe(true));
  process.kill(-child.pid!, 'SIGKILL');
  await new Promise((resolve) => child.once('exit', resolve));
  expect(existsSync(at('marker'))).toBe(true);
  writeFileSync(at('go'), '');
  await waitFor(() => expect(existsSync(at('marker'))).toBe(false));
});

it('does not start without its marker', async () => {
  await expect(runSyncfs(dirname(directory), join(directory, 'missing/marker'))).rejects.toThrow(NoMarkerError);
});

describe('with missing programs', () => {
  function setUp(programs: readonly string[]): string {
    const home = freshDirectory();
    vi.stubEnv('PATH', pathWith(`${home}/bin`, programs));
    onTestFinished(() => {
      vi.unstubAllEnvs();
      removeDirectory(home);
    });
    return home;
  }

  it.each([
    ['setsid', ['sh', 'sync', 'perl', 'rm']],
    ['sh', ['setsid', 'sync', 'perl', 'rm']],
    ['sync', ['setsid', 'sh', 'rm']],
  ])('a flush after a crash waits for %s, and no write counts as lost', async (missing, programs) => {
    const home = setUp(programs);
    const clock = { ...realClock, setTimer: (_: number, callback: () => void) => realClock.setTimer(10, callback) };
    const store = await openFiles(`${home}/store`, { clock });
    const dead = await owner(store);
    await done((waiter) => dead.object(generationOf(1), 0).create(0, pattern(1, 4096), waiter));
    await expect(requireSyncPrograms()).rejects.toThrow(`the program \`${missing}\``);
    await expect(store.checkAccess?.()).rejects.toThrow(`the program \`${missing}\``);
    await expect(runSyncfs(home, `${home}/marker`)).rejects.toThrow(NotRunError);
    expect(existsSync(`${home}/marker`)).toBe(false);

    const heir = await owner(store, 1, 2, false);
    let isFlushed = false;
    const flush = heir.sync().then(() => (isFlushed = true));
    const { fileSystemSyncs } = (heir as FileVolumeStore).parts;
    await waitFor(() => expect(fileSystemSyncs.obstacle).not.toBeNull());
    expect(isFlushed).toBe(false);
    vi.unstubAllEnvs();
    await flush;
    await store.checkAccess?.();
    expect((await store.takeOver(volumeId(1), epochOf(3), true)).lost).toBeNull();
    expect(readdirSync(`${home}/store/syncs`)).toEqual([]);
    await store.close();
  });

  it('a sync needs no `rm`', async () => {
    const home = setUp(['setsid', 'sh', 'sync']);
    await requireSyncPrograms();
    await runSyncfs(home, `${home}/marker`);
    expect(existsSync(`${home}/marker`)).toBe(false);
  });

  it('a shell that cannot fork has not run the sync', async () => {
    const home = setUp(['sh', 'sync', 'rm', 'prlimit', 'setpriv']);
    // The limit of processes does not apply to root.
    const asUser = process.getuid?.() === 0 ? 'setpriv --reuid 54321' : '';
    chmodSync(home, 0o777);
    writeFileSync(`${home}/bin/setsid`, `#!/bin/sh\nexec ${asUser} prlimit --nproc=1 "$@"\n`, { mode: 0o755 });
    const sync = runSyncfs(home, `${home}/marker`);
    await expect(sync).rejects.toThrow(/fork/);
    await expect(sync).rejects.toThrow(NotRunError);
  });

  it('a sync that has failed keeps its marker', async () => {
    const home = setUp(['setsid', 'sh', 'rm']);
    writeFileSync(`${home}/bin/sync`, '#!/bin/sh\nexit 1\n', { mode: 0o755 });
    await expect(runSyncfs(home, `${home}/marker`)).rejects.toThrow('status 1');
    expect(existsSync(`${home}/marker`)).toBe(true);
  });
});
