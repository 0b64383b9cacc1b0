/** The life cycle of the index process at one node. The tests build on each other. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { getPriority } from 'node:os';
import { describe, expect } from 'vitest';
import { type FileService, requestObject, serveObjects } from '../../../chaos/process/file-service.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { identityOf, isRunning } from '../../../src/daemon/processes.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { IndexLoad } from '../support/index-load.ts';
import { eventually } from '../support/wait.ts';

function socketsOf(pid: number): string[] {
  const descriptors = readdirSync(`/proc/${pid}/fd`).filter((fd) => Number(fd) > 2);
  return descriptors.flatMap((fd) => {
    try {
      return readlinkSync(`/proc/${pid}/fd/${fd}`).match(/^socket:.*/) ?? [];
    } catch {
      // The descriptor was closed meanwhile.
      return [];
    }
  });
}

describe('the index process', () => {
  const cluster = shareCluster({ nodes: 1 });
  let service: FileService;
  const logLines = (text: string) =>
    readFileSync(nodePaths(cluster().directory, 'n1').log, 'utf8')
      .split('\n')
      .filter((line) => line.includes(text))
      .map((line) => JSON.parse(line));
  const put = (name: string) => requestObject(service, 0, `box/${name}`, { method: 'PUT', timeoutMs: 60_000 });

  daemonTest('starts when needed, at the priority of the gateway and without the NBD sockets', async () => {
    expect(cluster().indexPid('n1')).toBeNull();
    service = await serveObjects(cluster(), 'box');
    const pid = cluster().indexPid('n1')!;
    expect(getPriority(pid)).toBe(Math.max(10, getPriority()));
    expect(getPriority(cluster().filesPid('n1')!)).toBe(getPriority(pid));
    const ofParent = socketsOf(cluster().dataPid('n1')!);
    expect(socketsOf(pid).filter((socket) => ofParent.includes(socket))).toEqual([]);
    expect(logLines('answering for files')).toMatchObject([{ role: 'index', epoch: 1 }]);
  });

  daemonTest('is replaced under a new epoch when it dies or stalls, and no client notices', async () => {
    const load = await IndexLoad.start(cluster(), service, 'faults', 'n1');
    const before = [cluster().dataPid('n1'), (await cluster().info('faults')).owner];
    for (const signal of ['SIGKILL', 'SIGSTOP'] as const) {
      await load.progress();
      const identity = identityOf(cluster().indexPid('n1')!)!;
      process.kill(identity.pid, signal);
      await eventually('the process is gone', () => !isRunning(identity));
    }
    await load.progress();
    expect([cluster().dataPid('n1'), (await cluster().info('faults')).owner]).toEqual(before);
    await load.finish();
    expect(logLines('answering for files').map(({ epoch }) => epoch)).toEqual([1, 2, 3]);
    expect(await cluster().json('objects', 'check')).toMatchObject({ ok: true });
  });

  daemonTest('is dead before the next data process registers, even if it was stopped', async () => {
    const orphan = identityOf(cluster().indexPid('n1')!)!;
    const starts = logLines('"msg":"ready"').length;
    process.kill(orphan.pid, 'SIGSTOP');
    await cluster().killData('n1');
    await eventually('the node is ready again', () => logLines('"msg":"ready"').length > starts);
    expect(isRunning(orphan)).toBe(false);
    expect(await put('after')).toMatchObject({ status: 201 });
  });

  daemonTest('releases the index and ends with its node', async () => {
    const identity = identityOf(cluster().indexPid('n1')!)!;
    await cluster().down();
    expect(isRunning(identity)).toBe(false);
    await cluster().up();
    await eventually('objects are served', async () => (await put('restarted')) !== 'refused');
    expect(logLines('answering for files').at(-1)).toMatchObject({ clean: true });
  });
});
