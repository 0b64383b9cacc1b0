/**
 * The ways to present the client secret. RFC 6749 demands percent-encoding within HTTP Basic, but Google, Authentik and
 * LemonLDAP::NG do not decode it. Other providers accept only the method that the client was registered with.
 */
import { isUtf8 } from 'node:buffer';
import * as oidc from 'openid-client';
import { ArchipelagoError, readSmallInput, systemErrorName, withoutByteOrderMark } from '../../../base/index.ts';
import { SetupError } from './failures.ts';
import type { OidcSettings } from './settings.ts';

export interface ClientMethod {
  readonly name: string;
  readonly authenticate: oidc.ClientAuth;
}

export async function readClientSecret({ clientSecretFile: file }: OidcSettings): Promise<string | null> {
  if (file === null) return null;
  const refuse = (problem: string, cause?: unknown) =>
    new SetupError(`files.oidc.clientSecretFile, ${file}, ${problem}`, { cause });
  const content = await readSmallInput(file, { what: 'it' }).then(withoutByteOrderMark, (error: unknown) => {
    throw refuse(
      `cannot be read (${error instanceof ArchipelagoError ? error.message : systemErrorName(error)})`,
      error,
    );
  });
  const secret = content.toString().trim();
  if (secret === '') throw refuse('is empty');
  if (!isUtf8(content) || /[\0\r\n]/.test(secret)) throw refuse('is not one line of text');
  return secret;
}

/** Returns the methods in the order in which to try them. */
export function clientMethods(
  { clientId, clientAuthentication }: OidcSettings,
  secret: string | null,
  offered: readonly string[] = ['client_secret_basic', 'client_secret_post'],
): ClientMethod[] {
  if (secret === null) return [{ name: 'none', authenticate: oidc.None() }];
  const post = { name: 'client_secret_post', authenticate: oidc.ClientSecretPost(secret) };
  // Unlike the library, this leaves `-`, `.`, `_` and `~` alone, so that most secrets are the same in both forms.
  const [encoded, plain] = [[clientId, secret].map(encodeURIComponent).join(':'), `${clientId}:${secret}`];
  const standard = basic('client_secret_basic', encoded);
  const unencoded = encoded === plain ? [] : [basic('client_secret_basic without percent-encoding', plain)];
  if (clientAuthentication === 'client_secret_basic') return [standard, ...unencoded];
  if (clientAuthentication === 'client_secret_post' || !offered.includes(standard.name)) return [post];
  return [standard, ...(offered.includes(post.name) ? [post] : []), ...unencoded];
}

function basic(name: string, credentials: string): ClientMethod {
  const value = `Basic ${Buffer.from(credentials).toString('base64')}`;
  return { name, authenticate: (_server, _client, _body, headers) => headers.set('authorization', value) };
}

export function isClientRefusal(error: unknown): boolean {
  if (error instanceof oidc.ResponseBodyError) return ['invalid_client', 'unauthorized_client'].includes(error.error);
  if (error instanceof oidc.WWWAuthenticateChallengeError) return true;
  return error instanceof oidc.ClientError && error.cause instanceof Response && error.cause.status === 401;
}
