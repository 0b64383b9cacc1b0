/** Requests that would expose content which they do not name: the segments of a large object, and deleted files. */
import { expect, it } from 'vitest';
import { startMovers } from './movers.ts';

it.each([
  ['docs/hr', 'box_segments/docs/staff', 409],
  ['docs/hr', 'box/docs/staff', 409],
  ['docs/hr', 'box_segments/docs/hr/2026', 201],
  ['docs/open', 'box_segments/docs/staff', 201],
])('the copy of a segment from %s to %s gets %i', async (from, to, status) => {
  const { must, put, request } = await startMovers({
    files: ['box/docs/plan'],
    shares: { 'box/docs': 'read=other', 'box/docs/hr': 'read=.none' },
  });
  await must('PUT', 'box_segments');
  await put(`box_segments/${from}/dump/1/0`);
  const copy = await request('COPY', `box_segments/${from}/dump/1/0`, undefined, { destination: `${to}/dump/1/0` });
  expect(copy.status).toBe(status);
});

it.each([
  ['out', 'draft/secret'],
  ['final', 'final/secret'],
])('after a move to %s, the deleted file is %s, which no policy opens', async (to, name) => {
  const { must, mv, request, index } = await startMovers({ files: ['box/draft/a', 'box/draft/secret'], shares: {} });
  await must('POST', 'box?trash=set&retention=86400');
  await must('DELETE', 'box/draft/secret');
  const Statement = { Effect: 'Allow', Principal: '*', Action: 's3:GetObject*', Resource: 'arn:aws:s3:::box/out/*' };
  await index.changeConfiguration({
    account: 'demo',
    container: 'box',
    kind: 'policy',
    text: JSON.stringify({ Statement }),
  });
  await mv('box/draft', `box/${to}`);
  expect(JSON.parse(String((await request('GET', 'box?trash=list')).body)).objects).toMatchObject([{ name }]);
});
