/** Real clients whose queues are so full that the node has stopped reading from their sockets. */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { configureTls } from '../../../chaos/process/nbd-tls.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { attachText } from '../../../src/gateway/nbd/attaching.ts';
import { requireTools } from '../../support/tools.ts';
import { nbdsh, qemuIo } from '../support/clients.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const libnbd = (uri: string, isStructured: boolean, program: string) =>
  run('nbdsh', [
    '-c',
    `import os, time
h.set_uri_allow_local_file(True)
h.set_request_structured_replies(${isStructured ? 'True' : 'False'})
h.connect_uri('${uri}')
def write(at, value): return h.aio_pwrite(nbd.Buffer.from_bytearray(bytearray([value]) * (1 << 20)), at << 20)
${program}`,
  ]);

const DIE_WITH_FULL_QUEUE = `
for at in range(24): write(at, 1)
while h.poll(1000): pass
os._exit(0)`;

const WRITE_AND_READ = `
buffers = [nbd.Buffer(1 << 20) for at in range(5)]
cookies = [cookie for at in range(5) for cookie in (write(at, VALUE), h.aio_pread(buffers[at], 31 << 20))]
while h.aio_in_flight(): h.poll(-1)
assert all(h.aio_command_completed(cookie) for cookie in cookies)
assert all(set(buffer.to_bytearray()) == {9} for buffer in buffers)`;

requireTools(['nbdsh', 'qemu-io', 'openssl'])('throttled clients', () => {
  const cluster = shareCluster();
  const host = () => loadConfig(join(cluster().directory, 'n1/node.toml')).objects!.host;
  const restart = async () => {
    await cluster().terminate('n1');
    await cluster().start('n1');
    await cluster().ready('n1');
  };

  async function check(name: string, uri: string, qemuArguments: string[]): Promise<void> {
    const admin = cluster().admin('n1');
    const limit = (bandwidth: number) => admin.request('limitVolume', { name, body: { bandwidth } });
    const expectContent = (mebibytes: number, value: number) =>
      nbdsh(cluster().uri(name, 'n1'), `assert set(h.pread(${mebibytes} << 20, 0)) == {${value}}`);
    await cluster().createVolume(name, '32M', 'n1');
    await cluster().json('access', 'grant', name, 'host7');
    await qemuIo(cluster().uri(name, 'n1'), 'write -P 9 31M 1M');

    for (const [isStructured, bandwidth] of [
      [true, 0],
      [false, 1 << 30],
    ] as const) {
      await limit(4096);
      await libnbd(uri, isStructured, DIE_WITH_FULL_QUEUE);
      await limit(bandwidth);
      await eventually('the dead client is detached', async () => (await cluster().info(name)).clients === 0);
      await expectContent(24, 0);
    }

    await limit(3 << 20);
    for (const value of [2, 3]) {
      await libnbd(uri, value === 2, `VALUE = ${value}${WRITE_AND_READ}`);
      await expectContent(5, value);
    }
    const commands = [0, 1, 2, 3, 4].flatMap((at) => [`aio_write -q -P 4 ${at}M 1M`, 'aio_read -q -P 9 31M 1M']);
    expect(await run('qemu-io', [...[...commands, 'aio_flush'].map((each) => `--cmd=${each}`), ...qemuArguments])).toBe(
      '',
    );
    await expectContent(5, 4);
  }

  daemonTest('over TCP, the writes of a dead client never run, and live clients get all replies', async () => {
    appendFileSync(join(cluster().directory, 'n1/node.toml'), `\n[nbd]\nlisten = "${host()}:19989"\ninsecure = true\n`);
    await restart();
    const uri = `nbd://${host()}:19989/plain`;
    await check('plain', uri, ['--format=raw', uri]);
  });

  daemonTest('the same holds over TLS', async () => {
    const tls = await configureTls(cluster().directory, host());
    await restart();
    await check('secure', tls.uri('secure'), [
      `--object=tls-creds-x509,id=tls0,endpoint=client,dir=${tls.client}`,
      `json:${attachText('qemu', `nbds://${host()}:19989/secure`, 0)}`,
    ]);
  });
});
