/**
 * The authorization code flow of OpenID Connect (ADR 60). The state, the nonce and the PKCE verifier derive from one
 * secret that only the browser's tab keeps, so any node can finish a sign-in, and no other browser can.
 *
 * This module is imported on the first sign-in, so that other processes never load the library.
 */
import { createHmac } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import * as oidc from 'openid-client';
import { MAX_DISPLAY_NAME_LENGTH, SUBJECT } from '../../../api/sso-fields.ts';
import { abbreviate, type Clock } from '../../../base/index.ts';
import type { Person } from '../../../objects/index.ts';
import { SignInRefusal } from './refusals.ts';
import type { Claims, OidcSettings } from './settings.ts';

const TIMEOUT_SECONDS = 10;
/** How long the provider's metadata and the client secret are cached. */
const CONFIGURATION_MS = 5 * 60_000;
/** Responses that the person can cause, as opposed to faults of the configuration. */
const DENIALS = ['access_denied', 'login_required', 'consent_required', 'interaction_required'];

interface Attempt {
  readonly secret: string;
  readonly redirectUri: string;
}

interface Authenticated {
  readonly person: Person;
  /** Some providers have the claims only at their UserInfo endpoint, which this function queries. */
  fetchProfile(): Promise<{ person: Person; claims: Claims }>;
}

const derive = (secret: string, purpose: 'state' | 'nonce' | 'verifier') =>
  createHmac('sha256', secret).update(purpose).digest('base64url');

export class Provider {
  private readonly settings: OidcSettings;
  private readonly clock: Clock;
  private cached: { readonly configuration: Promise<oidc.Configuration>; readonly untilMs: number } | null = null;

  constructor(settings: OidcSettings, clock: Clock) {
    this.settings = settings;
    this.clock = clock;
  }

  async authorizationUrl({ secret, redirectUri }: Attempt, asksAgain: boolean): Promise<string> {
    return oidc.buildAuthorizationUrl(await this.configuration(), {
      redirect_uri: redirectUri,
      scope: [...new Set(['openid', ...this.settings.scopes])].join(' '),
      state: derive(secret, 'state'),
      nonce: derive(secret, 'nonce'),
      code_challenge: await oidc.calculatePKCECodeChallenge(derive(secret, 'verifier')),
      code_challenge_method: 'S256',
      ...(asksAgain && { prompt: 'login' }),
    }).href;
  }

  /** `query` is that of the URL to which the provider has sent the browser. */
  async authenticate({ secret, redirectUri }: Attempt, query: string): Promise<Authenticated> {
    const url = new URL(redirectUri);
    url.search = query;
    const expectedState = derive(secret, 'state');
    if (url.searchParams.get('state') !== expectedState) throw new SignInRefusal('sign-in-expired');
    const configuration = await this.configuration();
    const checks = {
      expectedState,
      expectedNonce: derive(secret, 'nonce'),
      pkceCodeVerifier: derive(secret, 'verifier'),
    };
    const tokens = await oidc.authorizationCodeGrant(configuration, url, checks).catch(refuse);
    const idToken = tokens.claims()!;
    if (!SUBJECT.test(idToken.sub)) refuse(new Error('the subject is not 1 to 255 printable characters'));
    const person = { issuer: idToken.iss, subject: idToken.sub, displayName: null };
    return {
      person,
      async fetchProfile() {
        const hasUserInfo = configuration.serverMetadata().userinfo_endpoint !== undefined;
        const more = hasUserInfo
          ? await oidc.fetchUserInfo(configuration, tokens.access_token, idToken.sub).catch(refuse)
          : {};
        const claims = { ...more, ...idToken };
        return { person: { ...person, displayName: displayNameOf(claims) }, claims };
      },
    };
  }

  private configuration(): Promise<oidc.Configuration> {
    const nowMs = this.clock.nowMs();
    if (this.cached !== null && nowMs < this.cached.untilMs) return this.cached.configuration;
    const configuration = discover(this.settings).catch((error: unknown) => {
      this.cached = null;
      return refuse(error);
    });
    this.cached = { configuration, untilMs: nowMs + CONFIGURATION_MS };
    return configuration;
  }
}

async function discover({ issuer, clientId, clientSecretFile }: OidcSettings): Promise<oidc.Configuration> {
  const secret = clientSecretFile === null ? null : (await readFile(clientSecretFile, 'utf8')).trim();
  if (secret === '') throw new Error(`${clientSecretFile} has no client secret`);
  const authenticate = secret === null ? oidc.None() : withSecret(secret);
  // The first verifies the signature of each ID token. The configuration permits HTTP only on loopback.
  const execute = [
    oidc.enableNonRepudiationChecks,
    ...(issuer.startsWith('http:') ? [oidc.allowInsecureRequests] : []),
  ];
  const configuration = await oidc.discovery(new URL(issuer), clientId, {}, authenticate, {
    execute,
    timeout: TIMEOUT_SECONDS,
  });
  // The library tolerates differences, with which the operator's links would match no one.
  const announced = configuration.serverMetadata().issuer;
  if (announced !== issuer) throw new Error(`files.oidc.issuer must be exactly '${announced}'`);
  return configuration;
}

/** HTTP Basic is the default of the specification. */
const withSecret =
  (secret: string): oidc.ClientAuth =>
  (server, ...request) => {
    const isBasic = server.token_endpoint_auth_methods_supported?.includes('client_secret_basic') ?? true;
    return (isBasic ? oidc.ClientSecretBasic : oidc.ClientSecretPost)(secret)(server, ...request);
  };

function displayNameOf(claims: Claims): string | null {
  const names = ['email', 'preferred_username', 'name'].map((claim) => claims[claim]);
  const name = names.find((each): each is string => typeof each === 'string' && each !== '');
  return name?.slice(0, MAX_DISPLAY_NAME_LENGTH).replace(/[\p{Cc}\p{Cf}\p{Cs}]/gu, '') || null;
}

function refuse(error: unknown): never {
  const cause = abbreviate(describe(error), 500);
  if (error instanceof oidc.AuthorizationResponseError && DENIALS.includes(error.error))
    throw new SignInRefusal('sign-in-denied', cause);
  const isUsed = error instanceof oidc.ResponseBodyError && error.error === 'invalid_grant';
  throw new SignInRefusal(isUsed ? 'sign-in-expired' : 'provider-failed', cause);
}

/** Uses only messages, because the library attaches tokens to its errors. */
function describe(error: unknown): string {
  if (error instanceof oidc.AuthorizationResponseError || error instanceof oidc.ResponseBodyError)
    return `${error.error}: ${error.error_description ?? error.message}`;
  if (error instanceof oidc.WWWAuthenticateChallengeError)
    return `${error.cause[0]?.parameters.error ?? error.status}: check the client id and the client secret`;
  if (!(error instanceof Error)) return String(error);
  return error.cause instanceof Error ? `${error.message}: ${describe(error.cause)}` : error.message;
}
