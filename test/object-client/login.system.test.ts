/** The real CLI logs in from a terminal and from a pipe, and through a real proxy. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { silentLog } from '../../src/base/index.ts';
import { startObjectServer } from '../../src/gateway/object-http/server.ts';
import { withSession } from '../../src/object-client/session.ts';
import { readLogin } from '../../src/object-client/stored-login.ts';
import { atTestEnd } from '../e2e/support/processes.ts';
import { cli, LAUNCHER } from '../gateway/cli/run.ts';
import { selfSignedCertificate } from '../sockets/certificate.ts';
import { requireTools } from '../support/tools.ts';
import { image, startGateway } from './support.ts';

/** The proxy listens on this address and connects from it, so the gateway can identify its requests. */
const PROXY_ADDRESS = '127.0.8.1';

async function startProxy(configFile: string): Promise<void> {
  const child = spawn('tinyproxy', ['-d', '-c', configFile]);
  atTestEnd(() => child.kill('SIGKILL'));
  let log = '';
  await new Promise((resolve, reject) => {
    child.on('close', () => reject(new Error(log)));
    child.stdout.on('data', (chunk) => {
      log += chunk;
      if (log.includes('Accepting connections')) resolve(null);
    });
  });
}

requireTools(['tinyproxy', 'script'])('login', () => {
  it.each(['http', 'https'])('stores a proxy, which then carries all %s requests', async (scheme) => {
    const { handler, write, path, intercept, store, sessionOf } = await startGateway();
    write({ ...selfSignedCertificate(), disk: image('a', 'b') });
    await store({ 'a/../b': 'dots', b: 'plain' });
    const tls = scheme === 'https' ? { certFile: path('cert'), keyFile: path('key') } : null;
    const { port, close } = await startObjectServer({ host: '127.0.0.1', port: 0, tls, handler, log: silentLog });
    atTestEnd(close);
    write({ config: `Listen ${PROXY_ADDRESS}\nBind ${PROXY_ADDRESS}\nPort ${port}\nBasicAuth anna hidden\n` });
    await startProxy(path('config'));
    const addresses = new Set<string | undefined>();
    intercept(({ address }, handle) => {
      addresses.add(address);
      return handle();
    });
    const env = { HOME: path('home') };
    const proxy = `${PROXY_ADDRESS}:${port}`;
    const args = [`${scheme}://127.0.0.1:${port}`, '--proxy', `anna:hidden@${proxy}`, '--cacert', 'cert', '--json'];
    const { json } = await cli(['login', ...args], { env, cwd: path(''), input: 'demo:anna\r\nkey' });
    expect(json).toMatchObject({ user: 'demo:anna', proxy: `http://${proxy}` });
    expect(await cli(['sync', path('disk'), 'object:/demo/box'], { env })).toMatchObject({ status: 0 });
    const get = async (name: string, variables = {}) => {
      const options = { ...sessionOf(), environment: { ...env, ...variables } };
      return (await withSession(options, (each) => each.send({ method: 'GET', resource: ['demo', 'box', name] }))).body;
    };
    expect(await get('disk')).toEqual(readFileSync(path('disk')));
    expect(String(await get('a/../b'))).toBe('dots');
    for (const ARCHIPELAGO_PROXY of [proxy, `anna:wrong@${proxy}`])
      await expect(get('b', { ARCHIPELAGO_PROXY })).rejects.toThrow(`through the proxy http://${proxy}`);
    write({ other: selfSignedCertificate().cert });
    if (tls) await expect(get('b', { OS_CACERT: path('other') })).rejects.toThrow('certificate');
    expect([...addresses]).toEqual([PROXY_ADDRESS]);
  });

  it("prompts on a terminal without echoing the key, and ignores another site's variables", async () => {
    const { path, sessionOf } = await startGateway();
    const env = { HOME: path('home'), ST_AUTH: 'https://other.test/auth/v1.0', ST_USER: 'a:b', ST_KEY: 'foreign' };
    const command = `${process.execPath} ${LAUNCHER} login ${sessionOf().environment.ST_AUTH}`;
    const child = spawn('script', ['-qec', command, '/dev/null'], { env });
    atTestEnd(() => child.kill('SIGKILL'));
    let screen = '';
    child.stdout.on('data', (chunk) => {
      screen += chunk;
      if (screen.endsWith('USER): ')) child.stdin.write('demo:anna\r');
      if (screen.endsWith('Key: ')) child.stdin.write('kex\x7fy\r');
    });
    expect(await once(child, 'close'), screen).toEqual([0, null]);
    expect(screen).toMatch(/: demo:anna\s+Key: \r\n.*unset ST_AUTH/s);
    expect(readLogin(env)?.key).toBe('key');
  });

  it("ignores another site's variables without a terminal too", async () => {
    const { path, sessionOf } = await startGateway();
    const env = { HOME: path('home'), ST_AUTH: 'https://other.test/auth/v1.0', ST_USER: 'other:bob', ST_KEY: 'key' };
    const child = spawn(process.execPath, [LAUNCHER, 'login', sessionOf().environment.ST_AUTH], { env });
    child.stdin.end('demo:anna\nkey\n');
    expect(await once(child, 'close')).toEqual([0, null]);
    expect(readLogin(env)?.user).toBe('demo:anna');
  });
});
