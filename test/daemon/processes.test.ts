import { spawn } from 'node:child_process';
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { lockDirectory } from '../../src/daemon/lock.ts';
import {
  groupActivity,
  groupMembers,
  identityOf,
  isRunning,
  readPidFile,
  tailOf,
  writePidFile,
} from '../../src/daemon/processes.ts';
import { freePorts, isFree } from '../../src/setup/local/ports.ts';
import { waitFor } from '../support/wait.ts';

const scratch = () => mkdtempSync(join(tmpdir(), 'arch-proc-'));

describe('the identity of a process', () => {
  it('consists of pid, start time and boot id', () => {
    const self = identityOf(process.pid)!;
    expect(isRunning(self)).toBe(true);
    expect(isRunning({ ...self, startTime: String(Number(self.startTime) + 1) })).toBe(false);
    expect(isRunning({ ...self, bootId: 'another' })).toBe(false);
    expect(identityOf(2 ** 22 + 1)).toBeNull();
  });

  it('does not depend on the process name', async () => {
    const directory = scratch();
    const program = join(directory, 'a) R (b c');
    copyFileSync('/bin/sleep', program);
    const child = spawn(program, ['60'], { detached: true });
    await new Promise((resolve) => child.once('spawn', resolve));
    const identity = identityOf(child.pid!)!;
    expect(identity.startTime).toMatch(/^\d+$/);
    expect(groupMembers(identity)).toEqual([child.pid]);
    expect(groupMembers({ ...identity, startTime: '1' })).toEqual([]);
    expect(groupMembers({ ...identity, bootId: 'another' })).toEqual([]);
    child.kill('SIGKILL');
    await waitFor(() => expect(isRunning(identity)).toBe(false));
    rmSync(directory, { recursive: true });
  });

  it('is absent for a zombie', () => {
    // Its parent never reaps it.
    const parent = spawn('sh', ['-c', 'sleep 0 & exec sleep 60']);
    return waitFor(async () => {
      const zombie = await childOf(parent.pid!);
      expect(zombie.state).toBe('Z');
      expect(identityOf(zombie.pid)).toBeNull();
    }).finally(() => parent.kill('SIGKILL'));
  });

  it('round-trips through the pid file', () => {
    const directory = scratch();
    const path = join(directory, 'node.pid');
    expect(readPidFile(path)).toBeNull();
    writePidFile(path, identityOf(process.pid)!);
    expect(readPidFile(path)).toEqual(identityOf(process.pid));
    for (const text of ['', '{', 'null', '12', '{"pid":1}']) {
      writeFileSync(path, text);
      expect(readPidFile(path)).toBeNull();
    }
    rmSync(directory, { recursive: true });
  });
});

async function childOf(parent: number): Promise<{ pid: number; state: string }> {
  const { readFileSync } = await import('node:fs');
  const pid = Number(readFileSync(`/proc/${parent}/task/${parent}/children`, 'utf8').trim());
  return { pid, state: readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]![0]! };
}

describe('the tail of a log', () => {
  it('has only the lines since the daemon started', () => {
    const directory = scratch();
    const path = join(directory, 'log');
    expect(tailOf(path, 3)).toEqual([]);
    writeFileSync(path, 'old\n1\n2\n\n3\n');
    expect(tailOf(path, 2)).toEqual(['2', '3']);
    expect(tailOf(path, 9, 4)).toEqual(['1', '2', '3']);
    rmSync(directory, { recursive: true });
  });
});

describe('the lock of a directory', () => {
  it('has one holder at a time, whichever path is used', async () => {
    const directory = scratch();
    const unlock = await lockDirectory(directory);
    await expect(lockDirectory(join(directory, '..', directory.split('/').at(-1)!))).rejects.toMatchObject({
      code: 'in-use',
    });
    await unlock();
    await (await lockDirectory(directory))();
    rmSync(directory, { recursive: true });
  });

  it('is released when its holder is killed', async () => {
    const directory = scratch();
    const lock = join(import.meta.dirname, '../../src/daemon/lock.ts');
    const code =
      `import(${JSON.stringify(lock)}).then(async (m) => { await m.lockDirectory(${JSON.stringify(directory)}); ` +
      "console.log('held'); setInterval(() => {}, 1000); })";
    const holder = spawn(process.execPath, ['-e', code], { stdio: ['ignore', 'pipe', 'inherit'] });
    await new Promise((resolve) => holder.stdout.once('data', resolve));
    await expect(lockDirectory(directory)).rejects.toMatchObject({ code: 'in-use' });
    holder.kill('SIGKILL');
    await waitFor(async () => (await lockDirectory(directory))());
    rmSync(directory, { recursive: true });
  });
});

describe('the activity of a process', () => {
  it('is sleeping, busy in any thread with growing CPU time, or paused', async () => {
    const code =
      "process.stdin.on('data', () => new (require('node:worker_threads').Worker)('for (;;);', { eval: true }))";
    const child = spawn(process.execPath, ['-e', code], { detached: true });
    onTestFinished(() => void child.kill('SIGKILL'));
    const identity = identityOf(child.pid!)!;
    await waitFor(() => expect(groupActivity(identity)).toMatchObject([{ pid: child.pid, state: 'sleeping' }]));
    const before = groupActivity(identity)[0]!.cpuTicks;
    child.stdin.write('spin');
    await waitFor(() => expect(groupActivity(identity)[0]!.cpuTicks).toBeGreaterThan(before + 20));
    expect(groupActivity(identity)).toMatchObject([{ state: 'busy' }]);
    child.kill('SIGSTOP');
    await waitFor(() => expect(groupActivity(identity)).toMatchObject([{ state: 'paused' }]));
  });
});

describe('ports', () => {
  it('are free, distinct, and below the ephemeral range', async () => {
    const ports = await freePorts(14, '127.0.0.1');
    expect(new Set(ports).size).toBe(14);
    for (const port of ports) {
      expect(port).toBeGreaterThanOrEqual(20_000);
      expect(port).toBeLessThan(32_768);
      expect(await isFree('127.0.0.1', port)).toBe(true);
    }
  });
});
