/** Raw S3 requests by any user, and policies for the bucket of `s3World`. */
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { expect } from 'vitest';
import { eitherProtocol } from '../../../src/gateway/object-http/exchange.ts';
import { S3 } from '../../../src/gateway/s3/s3.ts';
import type { S3World } from './world.ts';

export type Caller = 'anna' | 'carl' | 'bob' | 'anonymous';

export interface RawRequest {
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | undefined;
}

/** `line` is the method and the URL, as in `GET /bucket/a?acl`. */
export async function raw(world: S3World, caller: Caller, line: string, { headers = {}, body }: RawRequest = {}) {
  const [method = '', path = ''] = line.split(' ');
  const url = new URL(`${world.endpoint}${path}`);
  const unsigned = {
    ...{ method, protocol: url.protocol, hostname: url.hostname, path: url.pathname, body },
    query: Object.fromEntries(url.searchParams),
    headers: { ...headers, host: url.host, 'content-length': String(Buffer.byteLength(body ?? '')) },
  };
  const signed = caller === 'anonymous' ? unsigned : await (await world[caller].config.signer()).sign(unsigned);
  const handler = eitherProtocol(new S3(world.core, { domain: null }), world.swift);
  const request = { method, url: path, origin: world.endpoint, headers: signed.headers };
  const response = await handler.handle({ ...request, body: Readable.from(body ? [Buffer.from(body)] : []) });
  const { status, body: content = '' } = response;
  return { status, headers: response.headers, text: typeof content === 'string' ? content : await text(content) };
}

export const statusOf = async (...request: Parameters<typeof raw>) => (await raw(...request)).status;

export const USERS = {
  anna: 'arn:aws:iam::demo:user/anna',
  carl: 'arn:aws:iam::demo:user/carl',
  bob: 'arn:aws:iam::other:user/bob',
  anonymous: '*',
};

const statementWith =
  (Effect: string) =>
  (principal: string, actions: string | readonly string[], resource = 'bucket*', Condition?: object) => ({
    Effect,
    Principal: { AWS: principal },
    Action: [actions].flat().map((action) => action.replace(/^(s3:)?/, 's3:')),
    Resource: `arn:aws:s3:::${resource}`,
    Condition,
  });

export const [allow, deny] = [statementWith('Allow'), statementWith('Deny')];

export async function setPolicy(world: S3World, ...statements: object[]): Promise<void> {
  const body = JSON.stringify({ Version: '2012-10-17', Statement: statements });
  expect(await raw(world, 'anna', 'PUT /bucket?policy', { body })).toMatchObject({ status: 204 });
}

/** Stores objects whose content is their name. Returns their version numbers. */
export async function store(world: S3World, ...names: string[]): Promise<string[]> {
  const versions: string[] = [];
  for (const name of names) {
    const { status, headers } = await world.viaSwift({ method: 'PUT', path: `demo/bucket/${name}`, body: name });
    expect(status).toBe(201);
    versions.push(String(headers['x-object-version']));
  }
  return versions;
}
