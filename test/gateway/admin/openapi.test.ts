/** The OpenAPI document that the server sends. */
import { createConfig, lintFromString } from '@redocly/openapi-core';
import { beforeAll, expect, it } from 'vitest';
import { longOnly } from '../../support/long-only.ts';
import { type Answer, ask, serve } from './serve.ts';

let document: Answer['json'];

beforeAll(async () => {
  const served = await serve();
  document = (await ask(served.socketPath, 'GET', '/v1/openapi.json')).json;
  await served.stop();
});

async function lint(value: object): Promise<string[]> {
  const config = await createConfig({ extends: ['recommended'] });
  const problems = await lintFromString({ source: JSON.stringify(value), absoluteRef: '/openapi.json', config });
  return problems.map(({ ruleId, message, location }) => `${ruleId} at ${location[0]?.pointer}: ${message}`);
}

longOnly(it)("has no error and no warning under Redocly's recommended rules", async () => {
  expect(await lint(document)).toEqual([]);
  const { openapi, info } = document;
  expect((await lint({ openapi, info, paths: {} })).join(), 'the rules are active').toContain('no-empty-servers');
});

it('describes roles, jobs, streams, sessions and probes', () => {
  const { paths } = document;
  const check = paths['/v1/volumes/{name}/check'].post;
  expect(check).toMatchObject({ 'x-role': 'operator', tags: ['Volumes'], parameters: [{}, { name: 'Prefer' }] });
  expect(Object.keys(check.responses).join()).toBe('200,202,400,401,403,404,409,503,default');
  expect(paths['/v1/volumes'].post.responses).not.toHaveProperty('202');
  expect(paths['/v1/events'].get.responses[200].content).toHaveProperty(['text/event-stream']);
  expect(paths['/v1/sessions'].post.responses).toHaveProperty('201');
  expect([paths['/healthz'].get.security, paths['/metrics'].get.security]).toEqual([[], undefined]);
});
