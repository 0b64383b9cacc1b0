/** `archipelago login` and `logout`. */
import { resolve } from 'node:path';
import { type Command, Option } from 'commander';
import { ArchipelagoError, isLoopback } from '../../../base/index.ts';
import {
  endpointOf,
  hasControls,
  httpUrl,
  isUserName,
  parseAuthUrl,
  parseProxy,
} from '../../../object-client/credentials.ts';
import { removeLogin, type StoredLogin, writeLogin } from '../../../object-client/stored-login.ts';
import { warn } from '../../../terminal/output.ts';
import { addLeaf, type CliSession } from '../leaf.ts';
import { printWait } from './session.ts';

interface LoginFlags {
  user?: string;
  keyStdin?: true;
  proxy?: string;
  cacert?: string;
}

export function addLoginCommands(program: Command, session: CliSession): void {
  addLeaf<LoginFlags>(program, session, {
    usage: 'login <url>',
    summary: 'Store the URL of an object gateway and your key',
    details:
      'The URL is that of the object gateway or of the files page. ' +
      'The command asks for the user and the key, unless they are in $ST_USER and $ST_KEY, and $ST_AUTH names no ' +
      'other site. Without a terminal, it reads them as lines of standard input. ' +
      'It verifies the key, and replaces ~/.config/archipelago/login.json, ' +
      'which only you can read. $ST_AUTH, $ST_USER and $ST_KEY take precedence over that file.',
    options: [
      new Option('--user <account:user>', 'the user (default: $ST_USER)'),
      new Option('--key-stdin', 'read the key from standard input even if $ST_KEY is set'),
      new Option('--proxy <url>', 'connect through this HTTP proxy (default: $ARCHIPELAGO_PROXY)'),
      new Option('--cacert <file>', 'trust the certificate authorities in this PEM file (default: $OS_CACERT)'),
    ],
    local: true,
    examples: [
      'login https://objects.example.org',
      'login https://objects.example.org --user lab:anna --key-stdin < key.txt',
      'login https://objects.example.org --proxy http://proxy.example.org:3128',
    ],
    async run({ args, options, clock, asJson }) {
      const { env: environment } = process;
      const givenUrl = parseAuthUrl(args[0]!);
      const proxy = parseProxy(options.proxy ?? environment.ARCHIPELAGO_PROXY);
      const authority = options.cacert ?? environment.OS_CACERT;
      const caFile = authority ? resolve(authority) : undefined;
      if (!asJson && isUnencrypted(givenUrl))
        warn([`${endpointOf(givenUrl)} does not use HTTPS, so your key and your files are sent unencrypted`]);
      const { user, key } = await readUserAndKey(endpointOf(givenUrl), options);
      const source = key === environment.ST_KEY ? 'the key in ST_KEY' : 'the key';
      const rejectionHint = `nothing was stored; check the user and ${source}, which may have expired or been revoked`;
      const { withSession, FilesPageError } = await import('../../../object-client/session.ts');
      const { signal } = new AbortController();
      const verify = (authUrl: URL) => {
        const credentials = { authUrl, user, key, proxy, caFile, rejectionHint };
        return withSession({ environment, credentials, clock, signal, onWait: printWait }, async () => authUrl);
      };
      const authUrl = await verify(givenUrl).catch((error: unknown) => {
        if (!(error instanceof FilesPageError) || (isUnencrypted(error.gatewayUrl) && !isUnencrypted(givenUrl)))
          throw error;
        return verify(parseAuthUrl(error.gatewayUrl.href));
      });
      const url = endpointOf(authUrl);
      const login = { authUrl: authUrl.href, user, key, proxy: proxy?.href, caFile };
      const file = writeLogin(environment, login);
      if (!asJson) warnOfVariables(login);
      return {
        json: { url, user, proxy: proxy?.origin ?? null, file },
        text: `Logged in to ${url} as ${user}. Stored ${source} in ${file}.`,
      };
    },
  });
  addLeaf(program, session, {
    usage: 'logout',
    summary: 'Remove the stored login',
    details: 'The key stays valid until you revoke it with `archipelago key rm`.',
    local: true,
    examples: ['logout'],
    async run({ asJson }) {
      const removed = removeLogin(process.env);
      if (!asJson && process.env.ST_KEY)
        warn(['ST_KEY still applies in this shell; run `unset ST_AUTH ST_USER ST_KEY`']);
      return {
        json: { removed },
        text: removed ? 'Logged out. The key itself stays valid.' : 'You are not logged in.',
      };
    },
  });
}

const isUnencrypted = (url: URL) => url.protocol === 'http:' && !isLoopback(url.hostname.replace(/[[\]]/g, ''));

async function readUserAndKey(url: string, options: LoginFlags): Promise<{ user: string; key: string }> {
  const exported = httpUrl(process.env.ST_AUTH ?? '');
  // A shell may still have the key of another site.
  const isForeign = exported !== null && endpointOf(exported) !== url;
  const { ST_USER, ST_KEY }: NodeJS.ProcessEnv = isForeign ? {} : process.env;
  const user = options.user ?? ST_USER;
  const key = options.keyStdin || (ST_USER && user !== ST_USER) ? undefined : ST_KEY;
  if (user && key) return { user: checkUser(user), key: checkKey(key) };
  const { withPrompts } = await import('../../../terminal/prompt.ts');
  return withPrompts(async (prompt) => ({
    user: checkUser(user || (await prompt('User (ACCOUNT:USER)'))),
    key: checkKey(key || (await prompt('Key', { isSecret: true }))),
  }));
}

/** The error does not quote the text, which may be the key. */
function checkUser(user: string): string {
  if (isUserName(user) && !hasControls(user)) return user;
  throw new ArchipelagoError('invalid-argument', 'a user of the form ACCOUNT:USER is required', {
    hint: 'give it with --user or in ST_USER; the first user of an account is ACCOUNT:admin',
  });
}

function checkKey(key: string): string {
  if (key !== '' && !hasControls(key)) return key;
  throw new ArchipelagoError('invalid-argument', key ? 'the key contains a control character' : 'a key is required', {
    hint: 'give it at the prompt, on standard input or in ST_KEY',
  });
}

function warnOfVariables({ authUrl, user, key }: StoredLogin): void {
  const settings = Object.entries({ ST_AUTH: authUrl, ST_USER: user, ST_KEY: key });
  if (settings.some(([name, value]) => process.env[name] && process.env[name] !== value))
    warn(['the variables of this shell take precedence over the login; run `unset ST_AUTH ST_USER ST_KEY`']);
}
