/** `X-If-Sharing` and `X-If-Group`. */
import { expect, it } from 'vitest';
import { BOX, newSharers } from './sharers.ts';

it('changes a share only if it has the expected entries', async () => {
  const { status } = await newSharers(['a']);
  const change = (expected: string, value: string) =>
    status('anna', `POST ${BOX}/a?update`, { 'x-if-sharing': expected, 'x-object-sharing': value });
  expect(await change('read=', 'write=other;read=demo:carl')).toBe(202);
  for (const outdated of ['read=', 'write=other', 'read=demo:carl,other'])
    expect(await change(outdated, 'read=third')).toBe(412);
  expect(await status('eve', `GET ${BOX}/a`)).toBe(403);
  expect(await change('read=demo:carl;write=other', 'read=')).toBe(202);
  expect(await status('bob', `GET ${BOX}/a`)).toBe(403);
});

it('changes a group only if it has the expected members', async () => {
  const { status, must } = await newSharers([]);
  const change = (expected: string, value: string) =>
    status('anna', 'POST demo?update', { 'x-if-group': expected, 'x-account-group-team': value });
  expect([await change('team=', 'other'), await change('team=', 'third'), await change('team', 'third')]).toEqual([
    202, 412, 400,
  ]);
  expect((await must('HEAD demo')).headers['x-account-group-team']).toBe('other');
  expect(await change('Team=other', 'third')).toBe(202);
});

it('refuses a condition that would not guard the whole request', async () => {
  const { status } = await newSharers(['a']);
  const headers = { 'x-if-sharing': 'read=', 'x-object-sharing': 'read=other' };
  for (const line of [`PUT ${BOX}/a`, `POST ${BOX}/a`, `POST ${BOX}?update`])
    expect(await status('anna', line, headers), line).toBe(400);
  expect(await status('anna', `POST ${BOX}/a?update`, { ...headers, 'x-object-meta-a': 'b' })).toBe(400);
  expect(await status('anna', `POST ${BOX}/a?update`, { 'x-if-sharing': 'read=' })).toBe(400);
});

it('discloses no entries to a recipient', async () => {
  const { status, share } = await newSharers(['a']);
  await share('a', 'write=other,demo:carl');
  for (const user of ['bob', 'carl'] as const) {
    expect(await status(user, `POST ${BOX}/a?update`, { 'x-if-sharing': 'read=', 'x-object-public': 'false' })).toBe(
      403,
    );
    expect(await status(user, 'POST demo?update', { 'x-if-group': 'team=other' })).toBe(403);
  }
});
