/** The states of the sign-in page with single sign-on, in Chromium. */

import { expect, it, onTestFinished } from 'vitest';
import { silentLog as log } from '../../../src/base/index.ts';
import { SingleSignOn } from '../../../src/gateway/files/oidc/routes.ts';
import { FilesSite } from '../../../src/gateway/files/site.ts';
import { startObjectServer } from '../../../src/gateway/object-http/server.ts';
import { openPage, shareBrowser } from '../../e2e/support/browser.ts';
import { inspect } from '../../e2e/support/files-page.ts';
import { startProvider } from '../../support/oidc-provider.ts';
import { requireTools } from '../../support/tools.ts';
import { press, see, snippetOf } from './controls.ts';
import { OIDC_DEFAULTS } from './oidc-defaults.ts';
import { startSite } from './site.ts';

const host = '127.0.0.1';

async function startSignOnSite() {
  const [{ cluster, gatewayOrigin }, provider] = [await startSite(), await startProvider()];
  const { swift, authentication, clock, credentials } = cluster;
  const client = { issuer: provider.issuer, clientId: 'public', clientSecretFile: null, scopes: ['profile', 'email'] };
  const newAccounts = { claim: 'groups', value: 'staff', quotaBytes: 2 ** 30, quotaObjects: 1000 };
  const settings = { ...client, ...OIDC_DEFAULTS, label: 'Example ID', newAccounts };
  const findUser = credentials.findLinkedUser.bind(credentials);
  const signOn = new SingleSignOn({ settings, authentication, findUser, clock, log });
  const handler = new FilesSite({
    swift,
    signOn,
    gateway: { scheme: 'http', host, port: 0, publicUrl: gatewayOrigin },
  });
  const server = await startObjectServer({ host, port: 0, tls: null, handler, log });
  onTestFinished(() => server.close());
  const url = `http://${host}:${server.port}/`;
  provider.register(url);
  await (await fetch(url)).text();
  return { url, provider };
}

requireTools(['chromium'])('the sign-in page', () => {
  const browser = shareBrowser();

  it("explains each refusal, ignores another person's callback, and asks again after a sign-out", async () => {
    const { url, provider } = await startSignOnSite();
    const page = await openPage(browser(), url, {}, [provider.issuer]);
    const start = () => press(page, 'Continue with Example ID');
    const logIn = (subject: string) =>
      page
        .getByLabel('Subject')
        .fill(subject)
        .then(() => press(page, 'Continue'));
    await see(page, 'or sign in with a key');
    await inspect(page, 'sign-on');
    provider.faults.isDown = true;
    await start();
    await see(page, 'The sign-in service is not working');
    await inspect(page, 'sign-on-error');
    provider.faults.isDown = false;

    const foreign = (await (await fetch(`${url}v1/oidc/start`, { method: 'POST' })).json()) as { url: string };
    const callback = url + (await provider.logIn(foreign.url, 'mallory'));
    await page.goto(callback);
    await see(page, 'not started in this tab');
    await start();
    await page.getByLabel('Subject').waitFor();
    await page.goto(callback);
    await see(page, 'started in another tab');

    const guest = 'guest-<b>-3f2c9a1e-77b0-4c1d-9a55-0e6d2b8f41aa';
    await start().then(() => logIn(guest));
    expect(await snippetOf(page, 'your ID')).toBe(guest);
    await see(page, 'Continue with');
    await inspect(page, 'sign-on-not-linked');

    await page.goto(`${url}#/settings`);
    await start().then(() => logIn('anna'));
    await see(page, 'No keys yet');
    expect(page.url()).toBe(`${url}#/settings`);
    await see(page.locator('.session'), 'demo');
    await inspect(page, 'sign-on-settings');
    await press(page, 'Sign out');
    await start().then(() => logIn(''));
    await see(page, 'canceled or denied');
  });
});
