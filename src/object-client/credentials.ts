/** Selects the endpoint, the key and the connection settings: from the variables, and else from the stored login. */
import { ArchipelagoError, withoutTrailingSlashes } from '../base/index.ts';
import { type Environment, readLogin, type StoredLogin } from './stored-login.ts';

export interface Credentials {
  readonly authUrl: URL;
  readonly user: string;
  readonly key: string;
  readonly proxy: URL | null;
  readonly caFile: string | undefined;
  /** The remedy if the gateway rejects the key, which depends on where the key came from. */
  readonly rejectionHint: string;
}

const invalid = (
  message: string,
  hint = 'export all of ST_AUTH, ST_USER and ST_KEY, or unset them and run `archipelago login URL`',
) => new ArchipelagoError('invalid-argument', message, { hint });

export function credentialsOf(environment: Environment): Credentials {
  const { ST_AUTH, ST_USER, ST_KEY } = environment;
  const stored = matchingLogin(environment);
  const url = ST_AUTH || stored?.authUrl;
  const user = ST_USER || stored?.user;
  const key = ST_KEY || (user === stored?.user ? stored?.key : undefined);
  if (!url)
    throw invalid(
      'you are not logged in, and ST_AUTH is not set',
      'run `archipelago login URL`, or export ST_AUTH, ST_USER and ST_KEY',
    );
  if (!user || !key) throw invalid(`${user ? 'ST_KEY' : 'ST_USER'} is not set`);
  const authUrl = httpUrl(url);
  if (authUrl === null) throw invalid(`ST_AUTH '${url}' is not an HTTP or HTTPS URL`);
  if (!isUserName(user)) throw invalid(`ST_USER '${user}' does not have the form ACCOUNT:USER`);
  if (hasControls(user + key)) throw invalid('ST_USER or ST_KEY contains a control character');
  return {
    authUrl,
    user,
    key,
    // An empty variable turns the stored proxy off.
    proxy: parseProxy(environment.ARCHIPELAGO_PROXY ?? stored?.proxy),
    caFile: environment.OS_CACERT || stored?.caFile,
    rejectionHint: ST_KEY
      ? `check ST_USER and ST_KEY${stored ? ', which override your login' : ''}; the key may be expired or revoked`
      : `the stored key has expired or was revoked; run \`archipelago login ${endpointOf(authUrl)}\` with another key`,
  };
}

/** Returns the stored login only if it is for the endpoint in use, so that no other endpoint receives its key. */
export function matchingLogin(environment: Environment): StoredLogin | null {
  const { ST_AUTH, ST_USER, ST_KEY } = environment;
  try {
    const stored = readLogin(environment);
    return !ST_AUTH || httpUrl(ST_AUTH)?.href === stored?.authUrl ? stored : null;
  } catch (error) {
    // A script that sets all variables must not depend on the file.
    if (ST_AUTH && ST_USER && ST_KEY) return null;
    throw error;
  }
}

export const isUserName = (text: string): boolean => /^[^:]+:./.test(text);

export const hasControls = (text: string): boolean => /[^\P{Cc}\t]/u.test(text);

export function httpUrl(text: string): URL | null {
  const url = URL.parse(text);
  return url?.protocol === 'http:' || url?.protocol === 'https:' ? url : null;
}

const rootPathOf = ({ pathname }: URL): string =>
  withoutTrailingSlashes(pathname).replace(/(\/auth\/v1(\.0)?|\/v1\/AUTH_[^/]+)$/, '');

/** Returns the gateway's URL for display, without a password. */
export const endpointOf = (url: URL): string => url.origin + rootPathOf(url);

/** Accepts the URL of a gateway, its authentication URL, or the storage URL of an account. */
export function parseAuthUrl(text: string): URL {
  const url = httpUrl(text);
  if (url === null) throw invalid(`'${text}' is not an HTTP or HTTPS URL`, 'an example is https://objects.example.org');
  return Object.assign(url, { pathname: `${rootPathOf(url)}/auth/v1.0`, search: '', hash: '' });
}

/** The error does not quote the text, which may contain a password. */
export function parseProxy(text: string | undefined): URL | null {
  if (!text) return null;
  const url = URL.parse(text.includes('://') ? text : `http://${text}`);
  if (url?.protocol === 'http:' && url.pathname === '/') return url;
  throw invalid('the proxy must have the form http://[USER:PASSWORD@]HOST:PORT', 'check --proxy or ARCHIPELAGO_PROXY');
}
