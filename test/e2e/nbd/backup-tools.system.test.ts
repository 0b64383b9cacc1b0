/** Dirty bitmaps and TLS with libnbd and QEMU. */
import { appendFileSync, existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { configureTls } from '../../../chaos/process/nbd-tls.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { attachText } from '../../../src/gateway/nbd/attaching.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { longOnly } from '../../support/long-only.ts';
import { requireTools } from '../../support/tools.ts';
import { compare, nbdsh, qemuIo, temporaryDirectory } from '../support/clients.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { run, runBeside, runToEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1 << 20;

/** A libnbd program that updates a copy of `base`, and prints the number of bytes that it has read. */
const incrementalCopy = (uri: string, base: string, image: string, afterConnect = '') => `
import os, time
bitmap = 'qemu:dirty-bitmap:${base}'
h.add_meta_context('base:allocation')
h.add_meta_context(bitmap)
h.set_uri_allow_local_file(True)
h.connect_uri('${uri}')
${afterConnect}
image = os.open('${image}', os.O_WRONLY)
os.ftruncate(image, h.get_size())
at = copied = 0
while at < h.get_size():
    found = {}
    h.block_status(h.get_size() - at, at, lambda name, offset, entries, error: found.update({name: entries}))
    assert len(found) == 2
    for length, dirty in zip(found[bitmap][::2], found[bitmap][1::2]):
        if dirty:
            copied += os.pwrite(image, h.pread(length, at), at)
        at += length
print(copied)`;

requireTools(['nbdsh', 'nbdcopy', 'nbdinfo', 'qemu-img', 'qemu-io', 'openssl'])('NBD clients', () => {
  const cluster = shareCluster();
  const api = () => cluster().admin('n2');
  const create = (name: string) => api().request('createVolume', { body: { name, size: 32 * MIB } });
  const snapshot = (name: string) => api().request('snapshotVolume', { name: name.split('@')[0]!, body: { name } });
  const restart = async () => {
    await cluster().terminate('n1');
    await cluster().start('n1');
    await cluster().ready('n1');
  };

  /** Copies `base`, updates the copy from the export, and compares both. Returns the bytes of the update. */
  async function update(base: string, name: string, uri: string, meanwhile?: () => Promise<unknown>): Promise<number> {
    const image = join(temporaryDirectory(), 'image');
    await run('nbdcopy', [cluster().uri(base, 'n3'), image]);
    const pause = `open('${image}.connected', 'w')\nwhile not os.path.exists('${image}.go'): time.sleep(0.02)`;
    const copying = runBeside('nbdsh', ['-c', incrementalCopy(uri, base, image, meanwhile && pause)]);
    if (meanwhile) {
      await eventually('libnbd connects', () => existsSync(`${image}.connected`));
      await meanwhile();
      writeFileSync(`${image}.go`, '');
    }
    const { status, stdout, stderr } = await copying;
    if (status !== 0) throw new Error(stderr);
    expect(await compare(image, cluster().uri(name, 'n3'))).toEqual(['Images are identical.']);
    return Number(stdout);
  }

  daemonTest('libnbd copies incrementally by the dirty bitmap to an equal image', async () => {
    await create('disk');
    const [atOwner, forwarded] = [cluster().uri('disk', 'n1'), cluster().uri('disk', 'n2')];
    await qemuIo(atOwner, 'write -P 1 0 24M');
    await snapshot('disk@1');
    await qemuIo(atOwner, 'write -P 2 1M 4k', 'write -z -n 8M 4M');
    await nbdsh(atOwner, 'h.trim(4096, 13 << 20); h.cache(32 << 20, 0)');
    const changedBytes = 4 * MIB + 2 * 65_536;
    for (const uri of [atOwner, forwarded]) expect(await update('disk@1', 'disk', uri)).toBe(changedBytes);
    // QEMU shows dirty ranges as those without data.
    const options = { ...JSON.parse(attachText('qemu', forwarded, 0)), 'x-dirty-bitmap': 'qemu:dirty-bitmap:disk@1' };
    const map = await run('qemu-img', ['map', '--output=json', `json:${JSON.stringify(options)}`]);
    const dirty = (JSON.parse(map) as { start: number; data: boolean }[]).filter(({ data }) => !data);
    expect(dirty.map(({ start }) => start / MIB)).toEqual([1, 8, 13]);
    await snapshot('disk@2');
    expect(await update('disk@1', 'disk@2', cluster().uri('disk@2', 'n2'))).toBe(changedBytes);
    const extents = await cluster().json<{ offset: number }[]>('volume', 'diff', 'disk@1', 'disk@2');
    expect(extents.map(({ offset }) => offset / MIB)).toEqual([1, 8, 13]);

    await api().request('revertVolume', { name: 'disk', body: { snapshot: 'disk@1' } });
    expect(await update('disk@2', 'disk', forwarded)).toBe(changedBytes);
    for (const size of [17 * MIB, 32 * MIB])
      await api().request('resizeVolume', { name: 'disk', body: { size, shrink: true } });
    expect(await update('disk@1', 'disk', forwarded)).toBe(7 * MIB);

    expect(await runToEnd('nbdinfo', ['--map=qemu:dirty-bitmap:none', atOwner])).toMatchObject({
      status: 1,
      stdout: '',
    });
    const replaceBase = async () => {
      await api().request('removeVolume', { name: 'disk@2' });
      await snapshot('disk@2');
    };
    await expect(update('disk@2', 'disk', forwarded, replaceBase)).rejects.toThrow('Input/output error');
  });

  longOnly(daemonTest)('QEMU connects over TLS, but only with a certificate and a grant', async () => {
    const [, other] = [await create('web'), await create('other')];
    const config = join(cluster().directory, 'n1/node.toml');
    const { host } = loadConfig(config).objects!;
    await cluster().terminate('n1');
    appendFileSync(config, `\n[nbd]\nlisten = "${host}:19989"\ninsecure = true\n`);
    await cluster().startFront('n1');
    await cluster().start('n1');
    await cluster().ready('n1');
    const insecure = await NbdClient.connect(`nbd://${host}:19989/web`);
    await insecure.write(0, new Uint8Array(MIB).fill(1));
    await snapshot('web@1');
    await insecure.trim(0, 4096);

    // The restart keeps a local connection with its bitmap, but no TCP connection without TLS.
    const tls = await configureTls(cluster().directory, host);
    expect(await update('web@1', 'web', cluster().uri('web', 'n1'), restart)).toBe(65_536);
    await expect(insecure.read(0, 512)).rejects.toThrow();

    await cluster().json('access', 'grant', 'web', 'host7', '--snapshots');
    const { uri } = await cluster().json<{ uri: string }>('volume', 'uri', 'web', '--tcp', '--node', 'n1');
    const qemu = async (target: string, certificates: string, ...commands: string[]) => {
      const credentials = `--object=tls-creds-x509,id=tls0,endpoint=client,dir=${certificates}`;
      const args = [credentials, ...commands.map((each) => `--cmd=${each}`), `json:${attachText('qemu', target, 300)}`];
      const { status, stdout, stderr } = await runBeside('qemu-io', args);
      return status === 0 && !/failed/.test(stdout) ? 'ok' : stdout + stderr;
    };
    expect(await qemu(uri, tls.client, 'write -P 7 4M 8M', 'read -P 7 4M 8M')).toBe('ok');
    expect(await qemu(uri.replace('nbds', 'nbd'), tls.client, 'length')).toContain('requires TLS');
    // The server's directory has the authority, but no client certificate.
    expect(await qemu(uri, tls.server, 'length')).toContain("can't open");
    for (const name of ['other', `id:${other.id}`, 'device/other'])
      expect(await qemu(uri.replace(/[^/]*$/, name), tls.client, 'length')).toContain("that client 'host7' may access");
    expect(await update('web@1', 'web', tls.uri('web'))).toBe(8 * MIB + 65_536);

    await cluster().json('volume', 'import', tls.uri('web'), 'copy');
    await qemuIo(cluster().uri('copy', 'n1'), 'write -P 8 20M 3M');
    await cluster().json('volume', 'export', 'copy', tls.uri('web'));
    expect(await qemu(uri, tls.client, 'read -P 7 4M 8M', 'read -P 8 20M 3M')).toBe('ok');

    await api().request('renameVolume', { name: 'web', body: { name: 'renamed' } });
    await api().request('cloneSnapshot', { name: 'web@1', body: { name: 'web' } });
    const listed = await run('nbdinfo', ['--list', tls.uri('')]);
    expect(listed.match(/(?<=^export=")[^"]+/gm)).toEqual(['renamed', 'web@1']);
    const revoke = async () =>
      expect(await cluster().json('access', 'revoke', 'renamed', 'host7')).toMatchObject({ warnings: [] });
    await expect(update('web@1', 'renamed', tls.uri('renamed'), revoke)).rejects.toThrow('nbd_block_status');
  });
});
