/** The routes of single sign-on on the files listener. They need no token. */
import { randomBytes } from 'node:crypto';
import { ArchipelagoError, type Clock, type Log, SSO_KEY, TokenBucket } from '../../../base/index.ts';
import type { Authentication, PersonQuery, PersonResult } from '../../../objects/index.ts';
import { type HttpRequest, type HttpResponse, json, text } from '../../object-http/exchange.ts';
import { readJson } from '../../swift/astakos.ts';
import { notAllowed } from '../../swift/responses.ts';
import { sessionResponse } from '../../swift/sessions.ts';
import type { Provider } from './provider.ts';
import { SignInRefusal } from './refusals.ts';
import { hasClaim, type OidcSettings } from './settings.ts';

/** Any client can cause a request to the provider, and a line in the log. */
const MAX_IN_FLIGHT = 64;
const LOG_LINES = { perSecond: 1, burstMs: 60_000 };
const SECRET = /^[\w-]{43}$/;

interface SignOnOptions {
  readonly settings: OidcSettings;
  readonly authentication: Authentication;
  readonly findUser: (query: PersonQuery) => Promise<PersonResult>;
  readonly clock: Clock;
  readonly log: Log;
}

type Body = Record<string, unknown>;

export class SingleSignOn {
  private readonly options: SignOnOptions;
  private readonly logBudget = new TokenBucket(LOG_LINES.perSecond, LOG_LINES.burstMs);
  private loaded: Promise<Provider> | undefined;
  private inFlight = 0;

  constructor(options: SignOnOptions) {
    this.options = options;
  }

  get label(): string {
    return this.options.settings.label;
  }

  async handle(request: HttpRequest, path: string): Promise<HttpResponse> {
    if (path !== '/v1/oidc/start' && path !== '/v1/oidc/finish') return text(404, 'Unknown path.');
    if (request.method !== 'POST') return notAllowed(['POST']);
    const body = await readJson(request.body);
    // The provider accepts only registered URLs, so a forged Host header redirects no code.
    const redirectUri = new URL(`${request.origin}/`).href;
    try {
      if (++this.inFlight > MAX_IN_FLIGHT) throw new SignInRefusal('rate-limited');
      return await (path === '/v1/oidc/start' ? this.start(body, redirectUri) : this.finish(body, redirectUri));
    } catch (error) {
      if (!(error instanceof SignInRefusal)) throw error;
      const { clock, log } = this.options;
      if (this.logBudget.tryTake(1, clock.nowMs()))
        log.warn({ code: error.code, detail: error.message, redirectUri }, 'a single sign-on has failed');
      return error.toResponse();
    } finally {
      this.inFlight--;
    }
  }

  private provider(): Promise<Provider> {
    this.loaded ??= import('./provider.ts').then(
      ({ Provider }) => new Provider(this.options.settings, this.options.clock),
    );
    return this.loaded;
  }

  private async start({ reauthenticate }: Body, redirectUri: string): Promise<HttpResponse> {
    const secret = randomBytes(32).toString('base64url');
    const url = await (await this.provider()).authorizationUrl({ secret, redirectUri }, reauthenticate === true);
    return json({ url, secret });
  }

  private async finish({ secret, query }: Body, redirectUri: string): Promise<HttpResponse> {
    if (typeof secret !== 'string' || !SECRET.test(secret) || typeof query !== 'string')
      throw new ArchipelagoError(
        'invalid-argument',
        "The body needs the 'secret' from /v1/oidc/start and the provider's 'query'.",
      );
    const {
      settings: { newAccounts },
      findUser,
      authentication,
    } = this.options;
    const { person, fetchProfile } = await (await this.provider()).authenticate({ secret, redirectUri }, query);
    let found = await findUser({ person, quota: null });
    if (found === 'not-linked' && newAccounts !== null) {
      const { claim, value, quotaBytes: bytes, quotaObjects: objects } = newAccounts;
      const profile = await fetchProfile();
      if (hasClaim(profile.claims, claim, value))
        found = await findUser({ person: profile.person, quota: { bytes, objects } });
    }
    if (typeof found === 'string') throw new SignInRefusal(found, person.subject);
    const current = await authentication.users.user(found.account, found.name);
    // The operator may just have linked the user to another person.
    const issued = current?.user.sso?.id === found.linkId && authentication.openSession(current, SSO_KEY);
    if (!issued) throw new SignInRefusal('sign-in-expired');
    return sessionResponse(issued);
  }
}
