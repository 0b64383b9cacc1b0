/** The files listener of the rights matrix, with single sign-on against the real `oidc-provider`. */

import { type Clock, silentLog } from '../../../src/base/index.ts';
import { SingleSignOn } from '../../../src/gateway/files/oidc/routes.ts';
import { FilesSite } from '../../../src/gateway/files/site.ts';
import type { HttpRequest, HttpResponse, ProtocolHandler } from '../../../src/gateway/object-http/exchange.ts';
import type { PersonQuery, PersonResult } from '../../../src/objects/index.ts';
import { OIDC_DEFAULTS } from '../files/oidc-defaults.ts';
import type { Users } from '../swift/users.ts';

export const SIGN_ON_PREFIX = '/v1/oidc/';
const ORIGIN = 'http://127.0.0.1:1';
const GATEWAY = { scheme: 'http', host: '127.0.0.1', port: 2, publicUrl: null };

/** The subject of a linked person is `ACCOUNT:USER`. */
export class SignOnSite {
  private readonly users: Users;
  private readonly start: () => ReturnType<typeof startSite>;
  /** Most tests of the fixture need no provider. */
  private started: ReturnType<typeof startSite> | undefined;

  constructor(users: Users, clock: Clock, swift: () => ProtocolHandler) {
    this.users = users;
    this.start = () => (this.started ??= startSite(users, clock, swift()));
  }

  async handle(request: HttpRequest): Promise<HttpResponse> {
    return (await this.start()).site.handle({ ...request, origin: ORIGIN });
  }

  /** Authenticates the person at the provider, and returns the body for `finish`. */
  async visit(subject: string): Promise<string> {
    const { url, secret } = await this.post('start', '{}');
    return JSON.stringify({ secret, query: await (await this.start()).provider.logIn(url, subject) });
  }

  /** Links the user, and returns the token of a sign-in. */
  async signIn(user: string): Promise<string> {
    const { issuer } = (await this.start()).provider;
    this.users.link(user, { id: 'link', issuer, subject: user, displayName: null, linkedAtMs: 0 });
    return (await this.post('finish', await this.visit(user))).token;
  }

  private async post(route: string, text: string) {
    const body = ReadableStream.from([Buffer.from(text)]);
    const request = { method: 'POST', url: SIGN_ON_PREFIX + route, origin: ORIGIN, headers: {}, body };
    return JSON.parse(String((await this.handle(request)).body));
  }
}

async function startSite(users: Users, clock: Clock, swift: ProtocolHandler) {
  const provider = await (await import('../../support/oidc-provider.ts')).startProvider();
  provider.register(`${ORIGIN}/`);
  const client = { issuer: provider.issuer, clientId: 'public', clientSecretFile: null, scopes: [], ...OIDC_DEFAULTS };
  async function findUser({ person }: PersonQuery): Promise<PersonResult> {
    const [account = '', name = ''] = person.subject.split(':');
    const linkId = (await users.user(account, name))?.user.sso?.id;
    return linkId === undefined ? 'not-linked' : { account, name, linkId };
  }
  const settings = { ...client, label: 'Example', newAccounts: null };
  const signOn = new SingleSignOn({ settings, authentication: users.authentication, findUser, clock, log: silentLog });
  return { provider, site: new FilesSite({ swift, gateway: GATEWAY, signOn }) };
}
