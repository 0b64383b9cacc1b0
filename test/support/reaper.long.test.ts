/** An interrupted run leaves none of its processes, and ends no others. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { membersOf } from '../../chaos/process/reaper/mark.ts';
import { identityOf, isRunning, signalProcess } from '../../src/daemon/processes.ts';
import { CEPH_TOOLS } from '../e2e/support/ceph.ts';
import { atTestEnd } from '../e2e/support/processes.ts';
import { eventually } from '../e2e/support/wait.ts';
import { ROOT } from '../tiers.ts';
import { requireTools } from './tools.ts';

const START_MS = 10 * 60_000;
/** Without this run's mark, a command starts a run of its own. */
const UNMARKED = ['--locks=unlimited:', process.execPath];

/** Returns a function that lists the survivors. The end of the test kills them. */
function watch(pids: readonly number[]): () => number[] {
  const identities = pids.map((pid) => identityOf(pid) ?? expect.unreachable(`process ${pid} does not run`));
  const survivors = () => identities.filter(isRunning).map(({ pid }) => pid);
  atTestEnd(() => survivors().map((pid) => signalProcess(pid, 'SIGKILL')));
  return survivors;
}

/** Starts a run with one daemon. As root, that run gives up its capabilities. */
async function startSmallRun() {
  const script = `import { execSync } from 'node:child_process';
    import { startReaper } from './chaos/process/reaper/start.ts';
    if (process.getuid() === 0) process.setgid(65534), process.setuid(65534);
    startReaper();
    process.stdout.write(execSync('setsid sleep 900 >/dev/null 2>&1 & echo $!'));
    process.stdin.resume();`;
  const child = spawn('prlimit', [...UNMARKED, '--input-type=module', '--eval', script], {
    cwd: ROOT,
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  atTestEnd(() => child.kill());
  const [pid] = await once(child.stdout, 'data');
  return { child, survivors: watch([Number(pid)]) };
}

requireTools(CEPH_TOOLS)('an interrupted vitest', () => {
  it.each([
    // Ctrl-C and `timeout` signal the process group.
    ['SIGINT', 'group'],
    ['SIGTERM', 'group'],
    ['SIGKILL', 'main process'],
  ] as const)('leaves no node, front or Ceph daemon after %s to its %s', async (signal, target) => {
    const other = await startSmallRun();
    const directory = mkdtempSync(join(tmpdir(), 'run-'));
    atTestEnd(() => rmSync(directory, { recursive: true, maxRetries: 5 }));
    const file = join(directory, 'pids');
    const command = ['node_modules/vitest/vitest.mjs', 'run', '--config=test/support/fixtures/interrupted.config.ts'];
    const vitest = spawn('prlimit', [...UNMARKED, ...command, `--root=${ROOT}`], {
      cwd: ROOT,
      env: { ...process.env, TMPDIR: directory, PIDS: file },
      detached: true,
    });
    atTestEnd(() => vitest.kill('SIGKILL'));
    const output = Promise.all([text(vitest.stdout), text(vitest.stderr)]);
    await eventually('the daemons run', () => vitest.exitCode !== null || existsSync(file), START_MS);
    if (!existsSync(file)) expect.unreachable((await output).join(''));
    const survivors = watch(JSON.parse(readFileSync(file, 'utf8')));

    process.kill(target === 'group' ? -vitest.pid! : vitest.pid!, signal);
    await expect.poll(survivors, { timeout: 30_000 }).toEqual([]);
    expect(other.survivors()).toHaveLength(1);
  });
});

it('ends the daemon of an unprivileged run, and not that of another run of the same user', async () => {
  const [first, second] = [await startSmallRun(), await startSmallRun()];
  first.child.kill('SIGKILL');
  await expect.poll(first.survivors, { timeout: 30_000 }).toEqual([]);
  expect(second.survivors()).toHaveLength(1);
  second.child.stdin.end();
  await expect.poll(second.survivors, { timeout: 30_000 }).toEqual([]);
});

it('includes the descendants that have lost the mark, but no parent or sibling', () => {
  const processes = [
    { pid: 1, parent: 0, mark: null },
    { pid: 2, parent: 3, mark: null },
    { pid: 3, parent: 4, mark: null },
    { pid: 4, parent: 1, mark: 'ours' },
    { pid: 5, parent: 1, mark: 'theirs' },
    { pid: 6, parent: 1, mark: null },
  ];
  expect(membersOf('ours', processes)).toEqual([4, 3, 2]);
});
