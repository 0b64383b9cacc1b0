/** Object storage clients, called as a script would call them. */
import { execFileSync } from 'node:child_process';

const MOST_OUTPUT_BYTES = 64 << 20;

export function run(program: string, args: readonly string[]): Buffer {
  return execFileSync(program, args, { maxBuffer: MOST_OUTPUT_BYTES });
}

export function isGatewayUp(authUrl: string): Promise<boolean> {
  return fetch(new URL('/healthcheck', authUrl)).then(
    ({ ok }) => ok,
    () => false,
  );
}

/** Authenticates with curl, and returns request helpers that use the token. */
export function authenticate(authUrl: string, user: string, key: string) {
  const head = execFileSync('curl', [
    '-sSi',
    '-H',
    `X-Auth-User: ${user}`,
    '-H',
    `X-Auth-Key: ${key}`,
    authUrl,
  ]).toString();
  const header = (name: string) => new RegExp(`^${name}: (.*?)\r$`, 'im').exec(head)?.[1] ?? '';
  const parameters = (path: string) => [
    '-sS',
    '-H',
    `X-Auth-Token: ${header('x-auth-token')}`,
    new URL(path, `${header('x-storage-url')}/`).href,
  ];
  return {
    arguments: parameters,
    get: (path: string, ...more: string[]) =>
      execFileSync('curl', ['--fail', ...parameters(path), ...more], { maxBuffer: MOST_OUTPUT_BYTES }),
    status: (path: string, ...more: string[]) =>
      execFileSync('curl', [...parameters(path), ...more, '-o', '/dev/null', '-w', '%{http_code}']).toString(),
  };
}
