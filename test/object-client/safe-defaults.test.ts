/** What the plain commands must not destroy or disclose on the client's side. */
import { chmodSync, statSync } from 'node:fs';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { silentLog } from '../../src/base/index.ts';
import { startObjectServer } from '../../src/gateway/object-http/server.ts';
import { partialPathOf } from '../../src/object-client/sync/partial-file.ts';
import { cliInProcess } from '../gateway/cli/in-process.ts';
import { selfSignedCertificate } from '../sockets/certificate.ts';
import { image, startGateway } from './support.ts';

const BOX = 'object:/demo/box';

async function start(objects: Record<string, string> = {}) {
  const gateway = await startGateway();
  await gateway.store(objects);
  const environment: Record<string, string> = gateway.sessionOf().environment;
  const run = (...args: string[]) => {
    for (const pair of Object.entries(environment)) vi.stubEnv(...pair);
    return cliInProcess(args);
  };
  return { ...gateway, environment, run };
}

describe('without a terminal, sync --delete', () => {
  it('empties a bucket only with --yes', async () => {
    const { run, write, path, names } = await start({ a: '1' });
    write({ 'unmounted/': '' });
    const args = ['sync', path('unmounted'), BOX, '--delete', '--max-delete', '5'];
    expect(await run(...args)).toMatchObject({ status: 4, stderr: expect.stringContaining('--yes') });
    expect(await names()).toEqual(['a']);
    expect((await run(...args, '--yes')).status).toBe(0);
    expect(await names()).toEqual([]);
  });

  it('does not empty a local folder', async () => {
    const { run, write, path, read } = await start();
    write({ 'out/a': '1' });
    expect((await run('sync', BOX, path('out'), '--delete')).status).toBe(4);
    expect(read('out')).toEqual({ a: '1' });
  });
});

describe.each(['', 'docs/'])('the folder with an empty name in %j', (parent) => {
  const objects = { [`${parent}/stray`]: '1', [`${parent}plan`]: '2' };
  const folder = `${BOX}/${parent}/`;

  it('is listed and deleted by the path that a listing prints', async () => {
    const { run, names } = await start({ ...objects, [`${parent}/`]: '' });
    expect((await run('objects', 'ls', `${BOX}/${parent}`, '--shallow', '--json')).json[0].path).toBe(folder);
    expect((await run('objects', 'ls', folder, '--json')).json).toMatchObject([{ path: folder }, { bytes: 1 }]);
    expect((await run('objects', 'rm', '-r', folder, '--json')).json).toEqual({ deleted: 2 });
    expect(await names()).toEqual([`${parent}plan`]);
  });

  it('is refused by the commands that would take it for its parent', async () => {
    const { run, path, requests } = await start(objects);
    for (const args of [
      ['share', folder, '--public'],
      ['objects', 'mv', folder, `${BOX}/new`],
      ['sync', path(''), folder, '--delete', '--yes'],
    ])
      expect(await run(...args)).toMatchObject({ status: 2, stderr: expect.stringContaining('an empty name') });
    expect(requests.filter((line) => !line.startsWith('GET'))).toEqual([]);
  });
});

describe('a download', () => {
  const modeOf = (path: string) => statSync(path).mode & 0o777;
  const useUmask = (mask: number) => {
    const previous = process.umask(mask);
    onTestFinished(() => void process.umask(previous));
  };

  it('gives no user access that the uploaded file, its folders or the umask deny', async () => {
    useUmask(0o022);
    const { sync, write, path } = await start();
    const files = { key: 0o600, disk: 0o640, script: 0o777, 'private/deep/note': 0o644, 'staff/list': 0o644 };
    for (const [name, mode] of Object.entries(files)) {
      write({ [`home/${name}`]: name === 'disk' ? image('a', 'b') : name });
      chmodSync(path(`home/${name}`), mode);
    }
    chmodSync(path('home/private'), 0o700);
    chmodSync(path('home/staff'), 0o750);
    await sync('home', BOX);
    await sync(BOX, 'out');
    expect(Object.keys(files).map((name) => modeOf(path(`out/${name}`)))).toEqual([0o600, 0o640, 0o755, 0o600, 0o640]);
  });

  it.each([
    ['600', 0o600],
    ['4755', 0o644],
  ])('with the permissions %s resumes a readable partial file', async (permissions, mode) => {
    useUmask(0o022);
    const { sync, write, path, request } = await start();
    await request('PUT', 'box/key', 'secret', { 'x-object-meta-permissions': permissions });
    write({ [partialPathOf('out/key')]: 'old' });
    await sync(BOX, 'out');
    expect(modeOf(path('out/key'))).toBe(mode);
  });
});

it('keeps the token on HTTPS, although the gateway reports a URL with HTTP', async () => {
  const { run, handler, write, path, environment, intercept } = await start({ a: '1' });
  write(selfSignedCertificate());
  const publicUrl = new URL(environment['ST_AUTH']!).origin;
  const tls = { certFile: path('cert'), keyFile: path('key') };
  const { port, close } = await startObjectServer({
    host: '127.0.0.1',
    port: 0,
    tls,
    publicUrl,
    handler,
    log: silentLog,
  });
  onTestFinished(close);
  const isSecure = new Set<boolean | undefined>();
  intercept((request, handle) => {
    isSecure.add(request.isSecure);
    return handle();
  });
  Object.assign(environment, { ST_AUTH: `https://127.0.0.1:${port}/auth/v1.0`, OS_CACERT: path('cert') });
  expect((await run('objects', 'ls', BOX, '--json')).json).toMatchObject([{ name: 'a' }]);
  expect([...isSecure]).toEqual([true]);
});
