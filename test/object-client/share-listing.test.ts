/** The requests of `share ls`. */
import { expect, it } from 'vitest';
import { withSession } from '../../src/object-client/session.ts';
import { listShares } from '../../src/object-client/shares.ts';
import { startGateway } from './support.ts';

it('lists the accounts concurrently', async () => {
  const { store, request, intercept, sessionOf } = await startGateway();
  await store({ a: '1' });
  await request('POST', 'box/a?update', undefined, { 'x-object-sharing': 'read=other' });
  const secondListing = Promise.withResolvers<void>();
  intercept(async ({ url }, handle) => {
    if (url.includes('AUTH_demo?shared')) secondListing.resolve();
    if (url.includes('AUTH_other?shared')) await secondListing.promise;
    return handle();
  });
  expect((await withSession(sessionOf('other:bob'), listShares)).sharedWithMe).toHaveLength(1);
});
