/** Origins and labels of Ganeti, Kubernetes and `vlmc`, and the checks of a Ganeti host, on one real node. */
import { appendFileSync, chmodSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { status } from '@grpc/grpc-js';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { AdminClient, type AdminRequest } from '../../src/api/client/client.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { installOnHost, installProvider, refreshProviders } from '../../src/integrations/ganeti/install.ts';
import { NbdClient } from '../../src/nbd/client.ts';
import { checkAlias, checkGaneti } from '../../src/setup/doctor/ganeti-checks.ts';
import { shareCluster } from '../e2e/support/cluster.ts';
import { doctor, finding } from '../e2e/support/doctor.ts';
import { runToEnd } from '../e2e/support/processes.ts';
import { requireTools } from '../support/tools.ts';
import { block, type Driver, MIB, range, serveDriver } from './csi/driver.ts';

const IMAGE = Buffer.alloc(2 * MIB, 'image');
const PRIVATE = 'object:/demo/images/a dir/é%.raw';
const PACKED = 'object:/demo/images/packed.gz';
const PUBLIC = 'object:/demo/public/image.raw';
const ACCOUNT = 'archipelago/account';

requireTools(['python3'])('integrations', () => {
  const cluster = shareCluster({ nodes: 1, store: 'file' });
  const socket = () => cluster().node('n1').adminSocket;
  let api: AdminRequest;
  let driver: Driver;
  let provider: string;
  let put: (path: string, body?: Buffer, headers?: Record<string, string>) => Promise<void>;

  beforeAll(async () => {
    api = new AdminClient(socket(), systemClock).request;
    driver = await serveDriver(api, 'controller');
    provider = installProvider(cluster().directory, socket());
    const { authUrl, key } = await cluster().json<{ authUrl: string; key: string }>('account', 'create', 'demo');
    const session = (await fetch(authUrl, { headers: { 'x-auth-user': 'demo:admin', 'x-auth-key': key } })).headers;
    put = async (path, body = Buffer.alloc(0), extra = {}) => {
      const url = session.get('x-storage-url') + encodeURI(path.replace('object:/demo', ''));
      const headers = { 'x-auth-token': session.get('x-auth-token')!, ...extra };
      expect((await fetch(url, { method: 'PUT', headers, body: new Uint8Array(body) })).status).toBe(201);
    };
    await put('/images');
    await put('/public', undefined, { 'x-container-read': '.r:*' });
    await Promise.all([put(PRIVATE, IMAGE), put(PUBLIC, IMAGE), put(PACKED, gzipSync(IMAGE))]);
    await api('createVolume', { body: { name: 'base', size: 4 * MIB } });
  });
  afterAll(() => driver.stop());

  const info = (name: string) => api('volumeInfo', { name });
  const hasImage = async (name: string) => {
    const client = await NbdClient.connect(cluster().uri(name, 'n1'));
    return IMAGE.equals(await client.read(0, IMAGE.length).finally(() => client.close()));
  };
  const ganeti = (action: string, name: string, parameters: Record<string, string>, variables = {}) => {
    const given = Object.entries(parameters).map(([key, value]) => [`EXTP_${key.toUpperCase()}`, value]);
    const environment = { VOL_NAME: name, VOL_SIZE: '4', ...Object.fromEntries(given), ...variables };
    return runToEnd(join(provider, action), [], { environment });
  };
  const claim = async (name: string, parameters: Record<string, string>, capacityRange = range(4 * MIB), more = {}) =>
    (await driver.controller.CreateVolume({ name, parameters, capacityRange, volumeCapabilities: [block()], ...more }))
      .volume!;

  it.each([
    ['private', { origin: PRIVATE }, {}],
    ['packed', { origin: PACKED, account: 'other' }, { [ACCOUNT]: 'other' }],
    ['public', { origin: PUBLIC, labels: 'a=b=c; id=é x,constructor=,' }, { a: 'b=c', id: 'é x', constructor: '' }],
  ])('clone a %s object, with its account and labels, and accept a retry', async (name, parameters, labels) => {
    for (const action of ['verify', 'create', 'create'])
      expect(await ganeti(action, name, parameters)).toMatchObject({ status: 0 });
    expect((await info(name)).labels).toEqual({ ...labels, 'ganeti.volume': name });
    expect(await claim(`pvc-${name}`, parameters)).toEqual(await claim(`pvc-${name}`, parameters));
    expect((await info(`pvc-${name}`)).labels).toEqual(labels);
    for (const each of [name, `pvc-${name}`])
      expect([await hasImage(each), (await info(each)).size]).toEqual([true, 4 * MIB]);
  });

  it('skip format detection on request', async () => {
    await ganeti('create', 'raw', { origin: PACKED, origin_format: 'raw' });
    await claim('pvc-raw', { origin: PACKED, originFormat: 'raw' });
    expect([await hasImage('raw'), await hasImage('pvc-raw')]).toEqual([false, false]);
  });

  it.each<[Record<string, string>, RegExp]>([
    [{ labels: 'a=b, archipelago/account=demo' }, /is reserved/],
    [{ labels: 'ganeti.volume=x' }, /is reserved/],
    [{ labels: 'kubernetes/claim=x' }, /is reserved/],
    [{ labels: 'a' }, /has no value/],
    [{ labels: 'a=1;a=2' }, /twice/],
    [{ labels: '-a=1' }, /1 to 63/],
    [{ labels: `a=${'é'.repeat(128)}` }, /255 bytes/],
    [{ labels: Array.from({ length: 57 }, (_, each) => `k${each}=`).join() }, /57 labels/],
    [{ origin: 'object:/demo/images' }, /neither a snapshot nor/],
    [{ origin: 'object:/demo/images/absent' }, /absent/],
    [{ origin: 'base' }, /only snapshots/],
  ])('refuse invalid parameters, and leave no volume (%#)', async (parameters, message) => {
    const stderr = expect.stringMatching(message);
    expect(await ganeti('create', 'refused', parameters)).toMatchObject({ status: 1, stderr });
    await expect(claim('refused', parameters)).rejects.toThrow(message);
    await expect(info('refused')).rejects.toMatchObject({ code: 'not-found' });
  });

  it("enlarge a claim to the image's size within its limit, but never a Ganeti disk", async () => {
    for (const _ of ['first', 'retry'])
      expect((await claim('small', { origin: PACKED }, range(MIB))).capacityBytes).toBe(2 * MIB);
    await expect(claim('tiny', { origin: PACKED }, range(MIB, MIB))).rejects.toMatchObject({
      code: status.OUT_OF_RANGE,
    });
    expect((await ganeti('create', 'tiny', { origin: PACKED }, { VOL_SIZE: '1' })).stderr).toContain('is below');
    await expect(info('tiny')).rejects.toMatchObject({ code: 'not-found' });
  });

  it('recognize a retry after the origin was replaced, and refuse a different request', async () => {
    const origin = 'object:/demo/images/latest';
    await put(origin, IMAGE);
    await api('snapshotVolume', { name: 'base', body: { name: 'latest' } });
    const both = () => Promise.all([claim('of-object', { origin }), claim('of-snapshot', { origin: 'latest' })]);
    const first = await both();
    await put(origin, Buffer.from('<!DOCTYPE html><html><body>Not found</body></html>'));
    await api('removeVolume', { name: 'latest' });
    expect(await both()).toEqual(first);
    for (const request of [
      () => claim('of-object', { origin: PUBLIC }),
      () => claim('of-object', { origin, account: 'other' }),
      () => claim('of-object', { origin }, range(8 * MIB)),
      () => claim('of-snapshot', { origin: 'latest' }, range(8 * MIB)),
      () => claim('base', { origin: PUBLIC }),
    ])
      await expect(request()).rejects.toMatchObject({ code: status.ALREADY_EXISTS });
  });

  it('do not take a volume with other data for the clone of an earlier call', async () => {
    await api('createVolume', { body: { name: 'written', size: 4 * MIB } });
    const client = await NbdClient.connect(cluster().uri('written', 'n1'));
    await client.write(0, Buffer.alloc(512, 'secret')).finally(() => client.close());
    await api('snapshotVolume', { name: 'written', body: { name: 'written@1' } });
    // The revert gives the record a map, as a clone has.
    await cluster().json('volume', 'revert', 'written', 'written@1');
    await expect(claim('written', { origin: PUBLIC })).rejects.toMatchObject({ code: status.ALREADY_EXISTS });
  });

  it("prefer a claim's content source to the origin of its class", async () => {
    const volumeContentSource = { snapshot: null, volume: { volumeId: (await claim('empty', {})).volumeId } };
    await claim('copy', { origin: PUBLIC, labels: 'a=b' }, undefined, { volumeContentSource });
    expect([await hasImage('copy'), (await info('copy')).labels['a']]).toEqual([false, 'b']);
  });

  it("update a disk's labels at an open, and restore those of an adopted volume", async () => {
    const labels = { a: 'é'.repeat(127), b: 'kept' };
    await api('createVolume', { body: { name: 'adopted', size: 4 * MIB, labels } });
    await ganeti('create', 'disk', { reuse_data: 'true', labels: 'a=1;c=2' }, { VOL_CNAME: 'adopted' });
    for (const text of ['c=3', 'ganeti.volume=x'])
      expect((await ganeti('open', 'disk', { labels: text })).status).toBe(0);
    expect((await info('adopted')).labels).toMatchObject({ a: '1', c: '3', 'ganeti.volume': 'disk' });
    await ganeti('remove', 'disk', {});
    expect((await info('adopted')).labels).toEqual(labels);
  });

  it('drop the account and labels of an adoption that Ganeti never finished', async () => {
    const labels = { [ACCOUNT]: 'demo', a: '1' };
    await api('createVolume', { body: { name: 'twice', size: 4 * MIB, labels } });
    const adopt = (disk: string, more: object) =>
      ganeti('create', disk, { reuse_data: 'true', ...more }, { VOL_CNAME: 'twice' });
    await adopt('failed', { account: 'other', labels: 'a=2;b=2' });
    await adopt('second', { labels: 'a=3' });
    expect((await info('twice')).labels).toMatchObject({ [ACCOUNT]: 'demo', a: '3', 'ganeti.volume': 'second' });
    await ganeti('remove', 'second', {});
    expect((await info('twice')).labels).toEqual(labels);
  });

  it('clone an object with vlmc', async () => {
    const create = (...words: string[]) =>
      runToEnd(join(import.meta.dirname, '../../bin/vlmc.js'), ['create', ...words], {
        environment: { ARCHIPELAGO_SOCKET: socket() },
      });
    expect((await create('vlmc-1', '--snap', PACKED)).stderr).toBe('');
    expect((await info('vlmc-1')).labels).toEqual({});
    expect(await hasImage('vlmc-1')).toBe(true);
    expect((await create('vlmc-2', '--snap', PUBLIC, '--size', '8', '--account', 'demo')).status).toBe(0);
    expect((await info('vlmc-2')).labels).toEqual({ [ACCOUNT]: 'demo' });
    expect((await create('vlmc-2', '--snap', PUBLIC)).status).toBe(255);
  });

  it('are checked by doctor on a Ganeti host, and repaired by a refresh', async () => {
    const at = (path: string) => join(cluster().directory, 'host', path);
    const paths = { search: [at('ext')], logs: at('log/ganeti/extstorage'), config: at('config.data') };
    const check = () => checkGaneti(systemClock, paths);
    mkdirSync(at(''));
    expect(await check()).toEqual([]);
    writeFileSync(at('ssconf_cluster_name'), 'test');
    expect(await check()).toEqual([finding('warning', 'ganeti', 'lacks the provider')]);
    installOnHost(at('ext'), at('moved.sock'), paths);
    expect(await check()).toEqual([finding('error', 'ganeti', 'cannot reach its node')]);

    const directory = installOnHost(at('ext'), socket(), paths);
    appendFileSync(join(directory, 'provider.py'), '\n');
    rmSync(paths.logs, { recursive: true });
    const noLogs = finding('error', 'ganeti', 'log directory');
    expect(await check()).toEqual([finding('warning', 'ganeti', 'another version'), noLogs]);
    chmodSync(join(directory, 'provider.py'), 0o644);
    expect(await check()).toEqual([finding('error', 'ganeti', 'cannot use attach'), noLogs]);
    expect(refreshProviders(paths)).toEqual([directory]);
    expect(await check()).toEqual([]);

    for (const name of ['a-kept', 'a-lost']) await ganeti('create', name, {});
    const settings = {
      prealloc_wipe_disks: true,
      enabled_disk_templates: ['ext'],
      ipolicy: { 'disk-templates': ['drbd'] },
    };
    const disks = { uuid: { logical_id: ['archipelago', 'a-kept'] } };
    writeFileSync(paths.config, JSON.stringify({ cluster: settings, disks }));
    expect(await check()).toEqual([
      expect.objectContaining({ remedy: expect.stringContaining('modify --ipolicy-disk-templates drbd,ext`') }),
      finding('warning', 'ganeti', 'prealloc_wipe_disks'),
      finding('note', 'ganeti', 'provider: a-lost'),
    ]);
    const userspace = { access: 'userspace' };
    for (const [version, ext, params, expected] of [
      ['3.0.2', userspace, userspace, []],
      ['3.1.0', {}, {}, []],
      ['3.1.0', userspace, {}, [finding('warning', 'ganeti', 'userspace is set for the cluster')]],
      ['3.1.0', {}, userspace, [finding('warning', 'ganeti', 'userspace is set for disk a-kept')]],
    ] as const) {
      writeFileSync(at('ssconf_release_version'), version);
      const config = { cluster: { diskparams: { ext } }, disks: { uuid: { ...disks.uuid, params } } };
      writeFileSync(paths.config, JSON.stringify(config));
      expect((await check()).filter(({ severity }) => severity !== 'note')).toEqual(expected);
    }
    expect(checkAlias({ state: () => 'missing' }, '')).toEqual([finding('warning', 'ganeti', 'nbd.sock is missing')]);

    const file = join(directory, 'settings');
    writeFileSync(file, readFileSync(file, 'utf8').replace('program ', 'program %2Fother'));
    expect(refreshProviders(paths), 'it belongs to another installation').toEqual([]);
    expect(await check()).toContainEqual(finding('error', 'ganeti', 'cannot use /other'));
    expect(await doctor(cluster())).toContainEqual(finding('note', 'hosts', 'one host'));
  });
});
