/** Nodes whose directories are restored from a backup, while the store and the other nodes are current. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { atTestEnd, LAUNCHER } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const suite = requireTools(['qemu-io']);

suite('an earlier copy', () => {
  it.each([
    ['of a whole node', 'n1'],
    ['of only the Raft log', 'n1/raft'],
  ])('%s is refused, and the current one still starts', async (_what, part) => {
    const cluster = await startCluster({ nodes: 1 });
    const file = (name: string) => join(cluster.directory, name);
    await cluster.createVolume('disk', '1M');
    await cluster.down();
    cpSync(file(part), file('backup'), { recursive: true });
    await cluster.up();
    await cluster.createVolume('secret', '1M');
    await qemuIo(cluster.uri('secret', 'n1'), 'write -P 2 0 1M', 'flush');
    await cluster.down();
    renameSync(file(part), file('newest'));
    renameSync(file('backup'), file(part));
    for (let attempt = 0; attempt < 2; attempt++) {
      const refused = await cluster.cli(['up', '--data', cluster.directory, '--detach']);
      expect(refused.error?.message).toMatch(
        /directory of node n1 is an earlier copy: its start count is 1, but the store has recorded 2/,
      );
      expect(refused.status).toBe(1);
    }
    rmSync(file(part), { recursive: true });
    renameSync(file('newest'), file(part));
    await cluster.up();
    await qemuIo(cluster.uri('secret', 'n1'), 'read -P 2 0 1M');
  });
});

suite('of three nodes', () => {
  it('a restored node and a copy of a running node both exit, and the cluster continues', async () => {
    const cluster = await startCluster();
    const file = (name: string) => join(cluster.directory, name);
    await cluster.createVolume('disk', '1M');
    cpSync(file('n2/raft'), file('backup'), { recursive: true });

    // A copy that was taken while the node runs, on other ports.
    cpSync(file('n3'), file('copy'), { recursive: true, filter: (path) => !path.endsWith('.sock') });
    const config = file('copy/node.toml');
    const moved = readFileSync(config, 'utf8').replace(
      /^(listen|dataListen) = "\/.*$/gm,
      '$1 = "/ip4/127.0.0.1/tcp/0"',
    );
    writeFileSync(config, moved);
    const copy = spawn(process.execPath, [LAUNCHER, 'node', 'start', '--config', config], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    atTestEnd(() => void copy.kill('SIGKILL'));
    let output = '';
    copy.stdout.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
    expect(await once(copy, 'exit')).toEqual([1, null]);
    // The copy kills the data process that it mistakes for its own. The original node recovers, and may be ahead of the
    // copy by then.
    expect(output).toMatch(/node n3 (is also running from another copy of its directory|is an earlier copy)/);

    await cluster.kill('n2');
    await cluster.start('n2');
    await cluster.ready();
    await cluster.kill('n2');
    renameSync(file('n2/raft'), file('newest'));
    renameSync(file('backup'), file('n2/raft'));
    await cluster.start('n2');
    await eventually('n2 has refused', () => /n2 is an earlier copy/.test(readFileSync(file('n2/node.log'), 'utf8')));
    await qemuIo(cluster.uri('disk', 'n3'), 'write -P 3 0 1M', 'flush');
    expect((await cluster.status('n1')).nodes.map(({ up }) => up)).toEqual([true, false, true]);
    rmSync(file('n2/raft'), { recursive: true });
    renameSync(file('newest'), file('n2/raft'));
    await cluster.start('n2');
    await cluster.ready();
    await qemuIo(cluster.uri('disk', 'n2'), 'read -P 3 0 1M');
  });

  it('all keep voting without their store, and a starting node waits for it', async () => {
    const cluster = await startCluster({ store: 'file' });
    await cluster.createVolume('disk', '1M');
    const { names } = cluster;
    const store = join(cluster.directory, 'store');
    renameSync(store, `${store}.away`);
    // Simulate a mount whose server is down: the path exists, and every call fails.
    symlinkSync('store', store);
    await eventually(
      'the status reports the store as unresponsive',
      async () => (await cluster.status()).store.silent === true,
    );
    expect(await cluster.status()).toMatchObject({ quorum: true, nodes: names.map((name) => ({ name, up: true })) });
    await cluster.killAll();
    for (const name of names) await cluster.start(name);
    for (const name of names) {
      const log = join(cluster.directory, name, 'node.log');
      await eventually(`${name} logs that it is retrying`, () => /ELOOP.*be started/.test(readFileSync(log, 'utf8')));
    }
    expect(await cluster.leader('n1')).toBeNull();
    rmSync(store);
    renameSync(`${store}.away`, store);
    await cluster.ready();
    await qemuIo(cluster.uri('disk', 'n2'), 'read -P 0 0 1M');
  });
});
