/** The rule of one writer, with `qemu-io` processes as guests that send exactly the requests of each case. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { parseNbdUri } from '../../../src/nbd/uri.ts';
import { requireTools } from '../../support/tools.ts';
import { checksum, nbdsh, qemuIo, temporaryDirectory } from '../support/clients.ts';
import { shareCluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { serveTcp } from '../support/nbd-tcp.ts';
import { atTestEnd, run } from '../support/processes.ts';
import { eventually, sleep } from '../support/wait.ts';

const withTools = requireTools(['qemu-io', 'nbdcopy', 'nbdsh']);
const PROMPT = 'qemu-io> ';
/** Reads count only above 64 MiB. */
const SIZE = '128M';
/** Long enough for a write that the guard does not delay. */
const DELAYED_MS = 500;

async function startGuest(uri: string) {
  const target = parseNbdUri(uri);
  const server =
    'socket' in target
      ? { type: 'unix', path: target.socket }
      : { type: 'inet', host: target.host, port: `${target.port}` };
  const disk = { driver: 'nbd', server, export: target.exportName, 'reconnect-delay': 60 };
  const child = spawn('qemu-io', ['-t', 'writeback', `json:${JSON.stringify(disk)}`]);
  const closed = once(child, 'close');
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text;
  });
  const response = async () => {
    await eventually('qemu-io responds', () => output.endsWith(PROMPT));
    const text = output;
    output = '';
    return /failed: (.*)/.exec(text)?.[1] ?? 'ok';
  };
  const guest = {
    /** Resolves to `ok`, or to the error. */
    send(command: string): Promise<string> {
      child.stdin.write(`${command}\n`);
      return response();
    },
    write: (value: number) => guest.send(`write -P ${value} 1M 4k`),
    flush: () => guest.send('flush'),
    async kill(): Promise<void> {
      child.kill('SIGKILL');
      await closed;
    },
  };
  atTestEnd(guest.kill);
  await response();
  return guest;
}

const REFUSED = 'Operation not permitted';
const expectValue = (uri: string, value: number) => qemuIo(uri, `read -P ${value} 1M 4k`);
const outcomeOf = (writing: Promise<string>) => Promise.race([writing, sleep(DELAYED_MS).then(() => 'delayed')]);

withTools('one writer', () => {
  const cluster = shareCluster();
  let volumes = 0;

  /** Returns a new volume with a guest at n1 that has written the value 1. */
  async function runningGuest(secondNode: string) {
    const name = `disk${++volumes}`;
    await cluster().createVolume(name, SIZE);
    const guest = await startGuest(cluster().uri(name, 'n1'));
    expect(await guest.write(1)).toBe('ok');
    return { name, guest, uri: cluster().uri(name, secondNode) };
  }

  for (const node of ['n1', 'n2']) {
    daemonTest(`a second guest at ${node} waits, and is refused for good once the first one writes`, async () => {
      const { name, guest, uri } = await runningGuest(node);
      const second = await startGuest(uri);
      const writing = second.write(2);
      expect(await outcomeOf(writing)).toBe('delayed');
      expect(await guest.write(3)).toBe('ok');
      expect(await writing).toBe(REFUSED);
      expect(await cluster().owner(name)).toBe('n1');
      await guest.kill();
      for (const change of ['write 0 4k', 'write -z 1M 4k']) expect(await second.send(change)).toBe(REFUSED);
      expect(await second.send('read -P 3 1M 4k')).toBe('ok');
      await expectValue(uri, 3);
    });

    daemonTest(
      `a client at ${node} whose reads are outdated cannot write, even after the writer has left`,
      async () => {
        const { guest, uri } = await runningGuest(node);
        const reader = await startGuest(uri);
        expect(await reader.send('read -P 1 1M 4k')).toBe('ok');
        expect(await guest.write(2)).toBe('ok');
        await guest.kill();
        expect(await reader.write(3)).toBe(REFUSED);
        await expectValue(uri, 2);
      },
    );

    daemonTest(`a migration's target at ${node} writes at once, and its source never again`, async () => {
      const { name, guest, uri } = await runningGuest(node);
      const target = await startGuest(uri);
      expect(await target.send('read 0 512')).toBe('ok');
      expect([await guest.write(2), await guest.flush()]).toEqual(['ok', 'ok']);
      expect([await target.send('read -P 2 1M 4k'), await target.write(3)]).toEqual(['ok', 'ok']);
      await eventually('the volume has followed its writer', async () => (await cluster().owner(name)) === node);
      expect([await guest.write(4), await target.write(5)]).toEqual([REFUSED, 'ok']);
    });

    daemonTest(`a waiting guest at ${node} proceeds when the writer crashes`, async () => {
      const { guest, uri } = await runningGuest(node);
      const writing = (await startGuest(uri)).write(2);
      await guest.kill();
      expect(await writing).toBe('ok');
    });
  }

  for (const header of ['none', 'LUKS']) {
    daemonTest(
      `a boot after a flush of the running guest is not taken for a migration (header: ${header})`,
      async () => {
        const { guest, uri } = await runningGuest('n2');
        for (const [offset, byte] of Buffer.from(header).entries()) await guest.send(`write -P ${byte} ${offset} 1`);
        const second = await startGuest(uri);
        await guest.flush();
        expect(await second.send('read 0 4k')).toBe('ok');
        const writing = second.write(2);
        expect(await outcomeOf(writing)).toBe('delayed');
        expect([await guest.write(3), await writing]).toEqual(['ok', REFUSED]);
      },
    );
  }

  daemonTest('`volume disconnect` lets a new guest start, and refuses the old one when it reconnects', async () => {
    const { name, guest, uri } = await runningGuest('n2');
    await cluster().json('volume', 'disconnect', name);
    expect(await guest.write(2)).toBe(REFUSED);
    expect(await (await startGuest(uri)).write(3)).toBe('ok');
  });

  daemonTest('all clients write during a shared open, and the first to write afterwards stays', async () => {
    const { name, guest, uri } = await runningGuest('n2');
    for (const node of ['n1', 'n2']) await cluster().json('volume', 'open', name, '--shared', '--node', node);
    const second = await startGuest(uri);
    expect([await second.write(2), await guest.write(3)]).toEqual(['ok', 'ok']);
    for (const node of ['n1', 'n2']) await cluster().json('volume', 'close', name, '--node', node);
    expect([await second.write(4), await guest.write(5)]).toEqual(['ok', REFUSED]);
  });

  daemonTest('the connections of one process are one client', async () => {
    await cluster().createVolume('copied', '8M');
    const [uri, file] = [cluster().uri('copied', 'n2'), join(temporaryDirectory(), 'image')];
    writeFileSync(file, Buffer.alloc(8 << 20, 'data'));
    await run('nbdcopy', ['--threads=4', '--connections=4', '--request-size=65536', file, uri]);
    expect(await checksum(uri)).toBe((await run('sha256sum', [file])).slice(0, 64));
  });

  daemonTest('the guard refuses a second guest after its wait, and the idle one continues', async () => {
    const { guest, uri } = await runningGuest('n2');
    expect([await (await startGuest(uri)).write(2), await guest.write(3)]).toEqual([REFUSED, 'ok']);
  });
});

withTools('one writer, after a crash', () => {
  for (const transport of ['a Unix socket', 'TCP']) {
    const test = transport === 'TCP' ? daemonTest : daemonTest;
    test(`on ${transport}, a writer and an outdated client stay what they are across a crash of their node`, async () => {
      const cluster = await startCluster({ nodes: 1 });
      const port = transport === 'TCP' ? await serveTcp(cluster, 'n1') : null;
      const uriOf = (name: string) => (port === null ? cluster.uri(name, 'n1') : `nbd://127.0.0.1:${port}/${name}`);
      for (const name of ['own', 'lost']) await cluster.createVolume(name, SIZE);
      expect(await nbdsh(uriOf('own'), 'print(h.can_multi_conn())')).toMatch(port === null ? 'True' : 'False');
      const [writer, outdated] = [await startGuest(uriOf('own')), await startGuest(uriOf('lost'))];
      expect([await writer.write(1), await outdated.write(1)]).toEqual(['ok', 'ok']);
      const successor = await startGuest(cluster.uri('lost', 'n1'));
      await outdated.flush();
      expect(await successor.write(2)).toBe('ok');
      await successor.kill();
      await cluster.kill('n1');
      await cluster.up();
      expect([await writer.write(3), await outdated.write(3)]).toEqual(['ok', REFUSED]);
      await expectValue(cluster.uri('lost', 'n1'), 2);
    });
  }
});
