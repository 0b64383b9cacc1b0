/** The ways into the dashboard, in a real browser: links, tokens and proxies. A page of another origin has none. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { afterAll, beforeAll, expect } from 'vitest';
import { launchChromium, runDashboard } from '../../../chaos/process/dashboard.ts';
import { Ending } from '../../../chaos/process/ending.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { requireTools } from '../../support/tools.ts';
import { waitFor } from '../../support/wait.ts';
import { expectAccessible, openDashboard, openPage } from '../support/browser.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { objectAccount } from '../support/object-account.ts';
import { atTestEnd, run, runToEnd } from '../support/processes.ts';

/** The cluster has its own loopback address, and its ports begin at 20000. */
const ADMIN_PORT = 19_999;
const FILE_TOKEN = 'the-token-in-the-file';

const signedIn = (page: Page) => page.getByRole('navigation').first().waitFor();
const signedOut = (page: Page) => page.getByRole('heading', { name: 'Sign in' }).waitFor();
const secretOf = (page: Page) => page.evaluate<string>("JSON.parse(localStorage['archipelago.session']).secret");

requireTools(['chromium', 'openssl'])('access to the dashboard', () => {
  const cluster = shareCluster();
  const ending = new Ending();
  let browser: Browser;
  let gateway: { host: string; port: number };

  beforeAll(async () => {
    const path = (name: string) => join(cluster().directory, 'n3', name);
    gateway = loadConfig(path('node.toml')).objects!;
    await cluster().terminate('n3');
    writeFileSync(path('token'), FILE_TOKEN, { mode: 0o600 });
    appendFileSync(path('node.toml'), `\n[http]\nlisten = "${gateway.host}:${ADMIN_PORT}"\ntokenFile = "token"\n`);
    await cluster().start('n3');
    browser = await launchChromium(ending.add, gateway.host);
    await cluster().ready();
  }, 120_000);
  afterAll(() => ending.run());

  async function signIn(url: string, token: string, options?: BrowserContextOptions): Promise<Page> {
    const page = await openPage(browser, url, options);
    await page.getByLabel('Token', { exact: true }).fill(token);
    await page.keyboard.press('Enter');
    await signedIn(page);
    return page;
  }

  daemonTest('the command starts a browser without a secret, replaces used links, and stops at Ctrl-C', async () => {
    const bin = temporaryDirectory();
    const opened = join(bin, 'opened');
    writeFileSync(join(bin, 'xdg-open'), `#!/bin/sh\necho "$@" >${opened}.new\nmv ${opened}.new ${opened}\n`, {
      mode: 0o755,
    });
    const child = spawn(process.execPath, [cluster().launcher, 'dashboard'], {
      cwd: dirname(cluster().directory),
      env: { PATH: `${bin}:${process.env['PATH']}`, DISPLAY: ':0', SSH_CONNECTION: 'yes' },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    atTestEnd(() => child.kill('SIGKILL'));
    const output = { stdout: '', stderr: '' };
    for (const name of ['stdout', 'stderr'] as const) child[name].on('data', (text) => (output[name] += text));
    const links = () => output.stdout.match(/http:\S+/g) ?? [];
    await waitFor(() => expect([existsSync(opened), links().length]).toEqual([true, 1]));
    const { origin, port } = new URL(links()[0]!);
    expect(output.stdout).toContain(`ssh -N -L ${port}:127.0.0.1:${port}`);
    expect(readFileSync(opened, 'utf8')).toBe(`${origin}/open\n`);
    await signedIn(await openPage(browser, `${origin}/open`));

    expect((await fetch(`${origin}/v1/sessions`, { method: 'POST', body: codeBody(links()[0]!) })).status).toBe(201);
    const late = await openPage(browser, links()[0]!);
    await late.getByText(/link has been used or has expired/).waitFor();
    await waitFor(() => expect(links()).toHaveLength(2));
    await late.goto(links()[1]!);
    await signedIn(late);
    expect(late.url()).not.toContain('code');

    expect(await cluster().cli(['dashboard', '--no-open', '--port', port])).toMatchObject({
      status: 4,
      error: { code: 'in-use', hint: expect.stringContaining('--port') },
    });
    child.kill('SIGINT');
    expect([await once(child, 'close'), output.stderr]).toEqual([[0, null], '']);
  });

  daemonTest('the command fails at once without a node, or with a wrong token', async () => {
    const start = (environment: Record<string, string>) =>
      runToEnd(process.execPath, [cluster().launcher, 'dashboard', '--no-open'], { environment });
    expect(await start({ ARCHIPELAGO_SOCKET: join(temporaryDirectory(), 'admin.sock') })).toMatchObject({
      status: 5,
      stdout: '',
    });
    const url = `http://${gateway.host}:${ADMIN_PORT}`;
    expect(await start({ ARCHIPELAGO_URL: url, ARCHIPELAGO_TOKEN: 'wrong' })).toMatchObject({ status: 1, stdout: '' });
  });

  daemonTest("a user's page on the object gateway can neither read nor change anything", async () => {
    await cluster().createVolume('kept', '1M');
    const account = await objectAccount(cluster());
    const html = new Uint8Array(readFileSync(join(import.meta.dirname, '../support/foreign-page.html')));
    expect(await account.status('PUT', 'box/page.html', html, { 'content-type': 'text/html' })).toBe(201);
    expect(await account.status('POST', 'box', undefined, { 'x-container-read': '.r:*' })).toBe(204);
    const firstGateway = loadConfig(join(cluster().directory, 'n1/node.toml')).objects!;
    expect(firstGateway.host).toBe(gateway.host);
    const before = await cluster().info('kept');

    // Chromium sends Sec-Fetch-Site to a loopback address, but not to a name over plain HTTP.
    const admins = [
      [gateway.host, await signIn(`http://${gateway.host}:${ADMIN_PORT}`, FILE_TOKEN)],
      ['storage.test', await signIn(`http://storage.test:${ADMIN_PORT}`, FILE_TOKEN)],
      [gateway.host, await openDashboard(browser, cluster())],
    ] as const;
    for (const [host, admin] of admins) {
      const foreign = await admin.context().newPage();
      await foreign.goto(`http://${host}:${firstGateway.port}/v1/AUTH_demo/box/page.html`);
      const { origin } = new URL(admin.url());
      // The page even gets the secret, which it cannot obtain by itself.
      expect(await foreign.evaluate(`probe('${origin}', '${await secretOf(admin)}')`)).toEqual([]);
      expect(foreign.frames().filter((frame) => frame.url().startsWith(origin))).toEqual([]);
      expect(await admin.context().cookies()).toEqual([]);
      await admin.close();
    }
    expect(await cluster().info('kept')).toEqual(before);
    // The request that the page has sent blindly is a real change, if it has a credential.
    const headers = { authorization: `Bearer ${FILE_TOKEN}` };
    await fetch(`http://${gateway.host}:${ADMIN_PORT}/v1/volumes/kept/lock`, { method: 'POST', headers });
    expect(await cluster().info('kept')).not.toEqual(before);
  });

  daemonTest('a token from the Tokens page signs in behind a TLS proxy, until it is revoked', async () => {
    // Like nginx by default, the proxy replaces the Host header. It also serves the dashboard below a path.
    const proxy = createServer(await browserCertificate(), (incoming, response) => {
      const { host: _, ...headers } = incoming.headers;
      const target = `http://${gateway.host}:${ADMIN_PORT}${incoming.url!.replace(/^\/storage/, '')}`;
      if (!incoming.url!.startsWith('/storage/')) return void response.writeHead(404).end();
      const outgoing = request(target, { method: incoming.method, headers }, (answer) => {
        answer.on('error', () => response.destroy()).pipe(response.writeHead(answer.statusCode!, answer.headers));
      });
      response.once('close', () => outgoing.destroy());
      incoming.pipe(outgoing.on('error', () => response.destroy()));
    });
    await once(proxy.listen(0, gateway.host), 'listening');
    atTestEnd(() => proxy.close().closeAllConnections());

    const admin = await openDashboard(browser, cluster(), { route: '#/tokens' });
    await admin.getByRole('button', { name: 'Create token' }).click();
    await admin.getByLabel('Name').fill('anna');
    await admin.getByLabel('Role', { exact: true }).selectOption('operator');
    await admin.getByLabel('Expires', { exact: true }).selectOption('7');
    await admin.getByRole('button', { name: 'Create', exact: true }).click();
    const token = (await admin.locator('dialog .snippet code').textContent())!;
    await expectAccessible(admin);
    await admin.getByRole('button', { name: 'Done' }).click();
    await admin.getByRole('row', { name: /anna.*Operator/ }).waitFor();
    await expectAccessible(admin);
    expect(await admin.content()).not.toContain(token);
    const [created] = await cluster().json<{ createdAt: string; expiresAt: string }[]>('token', 'ls');
    expect(Date.parse(created!.expiresAt) - Date.parse(created!.createdAt)).toBe(7 * 86_400_000);

    const url = `https://proxy.test:${(proxy.address() as AddressInfo).port}/storage/`;
    const anna = await signIn(url, token, { ignoreHTTPSErrors: true });
    expect(await anna.evaluate('JSON.stringify([localStorage, sessionStorage])')).not.toContain(token);
    expect(await anna.getByRole('link', { name: 'Tokens' }).count()).toBe(0);
    await admin.getByRole('button', { name: 'Revoke anna' }).click();
    await admin.getByRole('button', { name: 'Revoke', exact: true }).click();
    await admin.getByText('No tokens yet').waitFor();
    await signedOut(anna);
    expect(readFileSync(join(cluster().directory, 'n3/node.log'), 'utf8')).not.toMatch(/ExperimentalWarning/);
  });

  daemonTest('a session of the command survives the death of its node, and signing in needs no quorum', async () => {
    const { token } = await cluster().json<{ token: string }>('token', 'create', 'ben', '--role', 'reader');
    const { origin, link } = await runDashboard(atTestEnd, cluster());
    const created = await fetch(`${origin}/v1/sessions`, { method: 'POST', body: codeBody(await link()) });
    const headers = { 'x-archipelago-session': ((await created.json()) as { secret: string }).secret };
    const node = async () =>
      ((await (await fetch(`${origin}/v1/whoami`, { headers })).json()) as { node: string }).node;
    expect(await node()).toBe('n1');
    await cluster().kill('n1');
    expect(await node()).toBe('n2');
    await cluster().kill('n2');
    expect(await node()).toBe('n3');
    const signIns = [
      fetch(`${origin}/v1/sessions`, { method: 'POST', body: codeBody(await link()) }),
      fetch(`http://${gateway.host}:${ADMIN_PORT}/v1/sessions`, {
        method: 'POST',
        headers: { authorization: `Bearer ${token}` },
      }),
    ];
    expect((await Promise.all(signIns)).map(({ status }) => status)).toEqual([201, 201]);
  });
});

/** Chromium does not accept the Ed25519 certificates of the other tests. */
async function browserCertificate(): Promise<{ cert: string; key: string }> {
  const args = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=proxy.test -keyout - -out -';
  const pem = await run('openssl', args.split(' '));
  return { cert: pem, key: pem };
}

function codeBody(link: string): string {
  return JSON.stringify({ code: link.split('#code=')[1] });
}
