/** Two nodes with single sign-on against the real `oidc-provider`. A sign-in starts at one, and finishes at the other. */

import { vi } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import type { ProviderOptions } from '../../../src/gateway/files/oidc/provider.ts';
import { SingleSignOn } from '../../../src/gateway/files/oidc/routes.ts';
import type { OidcSettings } from '../../../src/gateway/files/oidc/settings.ts';
import { FilesSite } from '../../../src/gateway/files/site.ts';
import { Enrollment } from '../../../src/services/accounts/enrollment.ts';
import { newAccountCluster } from '../../services/accounts/account-cluster.ts';
import { startProvider } from '../../support/oidc-provider.ts';
import { OIDC_DEFAULTS } from './oidc-defaults.ts';

export const ORIGIN = 'http://127.0.0.1:1';
const GATEWAY = { scheme: 'http', host: '127.0.0.1', port: 2, publicUrl: null };
export const NEW_ACCOUNTS = { claim: 'groups', value: 'staff', quotaBytes: 10, quotaObjects: 5 };
export const ANNA = { account: 'demo', user: 'anna' };

interface Surroundings extends Pick<ProviderOptions, 'env' | 'transport'> {}

export async function setUp(changes: Partial<OidcSettings> = {}, network: Surroundings = {}) {
  const provider = await startProvider();
  const cluster = await newAccountCluster(undefined, {
    addressIssuer: changes.shareByAddress ? provider.issuer : null,
  });
  const { authentication, clock, swift, admin } = cluster;
  provider.register(`${ORIGIN}/`);
  const client = { issuer: provider.issuer, clientId: 'public', clientSecretFile: null, scopes: ['profile', 'email'] };
  const settings = { ...client, ...OIDC_DEFAULTS, label: 'Example', newAccounts: NEW_ACCOUNTS, ...changes };
  const log = { ...silentLog, warn: vi.fn() };
  const signOns = [0, 1].map(() => {
    const enrollment = new Enrollment(cluster.access, cluster.files);
    return new SingleSignOn({
      ...network,
      settings,
      authentication,
      findUser: (query) => enrollment.findUser(query),
      clock,
      log,
    });
  });
  const nodes = signOns.map((signOn) => new FilesSite({ swift, gateway: GATEWAY, signOn }));
  /** Returns the JSON of a success, or the error code. */
  async function call(route: string, token = '', fields: object = {}, node = 0) {
    const [method = '', url = ''] = route.split(' ');
    const body = ReadableStream.from([Buffer.from(JSON.stringify(fields))]);
    const response = await nodes[node]!.handle({
      method,
      url,
      origin: ORIGIN,
      headers: { 'x-auth-token': token },
      body,
    });
    return response.headers['x-error-code'] ?? JSON.parse(String(response.body || '{}'));
  }
  async function visit(subject: string, alter = (url: string) => url) {
    const { url, secret } = await call('POST /v1/oidc/start');
    return { secret, query: await provider.logIn(alter(url), subject) };
  }
  const end = (attempt: object) => call('POST /v1/oidc/finish', '', attempt, 1);
  return {
    ...cluster,
    provider,
    settings,
    log,
    /** That of the node which finishes the sign-ins. */
    monitor: signOns[1]!.monitor,
    lastDetail: (): string => log.warn.mock.lastCall![0].detail,
    call,
    visit,
    end,
    signIn: (subject: string) => visit(subject).then(end),
    link: (subject: string, user = ANNA, issuer = provider.issuer) =>
      admin.request('linkUser', { ...user, body: { issuer, subject, displayName: null } }),
  };
}
