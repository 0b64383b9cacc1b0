/** No process may acknowledge a write that the next data process would not find. */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { nextTurn, silentLog } from '../../src/base/index.ts';
import { identityOf, isRunning, writePidFile } from '../../src/daemon/processes.ts';
import { INDEX_PID_FILE } from '../../src/daemon/start-checks.ts';
import { flushToExit, openAsSuccessor } from '../../src/node/data/lifecycle.ts';

it('a data process starts only when the previous index process is dead', async () => {
  const dataDirectory = mkdtempSync(join(tmpdir(), 'arch-successor-'));
  const child = spawn('cat');
  onTestFinished(() => {
    child.kill();
    rmSync(dataDirectory, { recursive: true });
  });
  const leftover = identityOf(child.pid!)!;
  writePidFile(join(dataDirectory, INDEX_PID_FILE), leftover);
  await openAsSuccessor({ dataDirectory, store: { kind: 'memory' } } as never, true, silentLog, { reserve: 'use' });
  expect(isRunning(leftover)).toBe(false);
});

it('an exiting data process closes every path to its clients before the last flush', async () => {
  const trace: string[] = [];
  const step = (name: string) => () => trace.push(name);
  await flushToExit({
    servers: [{ close: step('close NBD') }],
    index: { stop: () => nextTurn().then(step('stop index')) },
    net: { stop: () => nextTurn().then(step('stop links')) },
    nodeStore: { pin: { release: step('release writes') } },
    volumes: { flushAll: step('flush') },
  } as never);
  expect(trace).toEqual(['close NBD', 'stop index', 'stop links', 'release writes', 'flush']);
});
