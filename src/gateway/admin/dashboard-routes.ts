/** The routes for browsers: the dashboard's page and assets, signing in and signing out. */
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { Principal } from '../../api/roles.ts';
import { SESSION_OPERATIONS } from '../../api/sessions.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { ASSETS } from '../dashboard/assets.ts';
import type { Sessions } from '../dashboard/sessions.ts';

export function addDashboardRoutes(
  app: FastifyInstance,
  sessions: Sessions,
  principalOf: (request: FastifyRequest) => Principal,
): void {
  for (const path of ['/', '/assets/*']) {
    app.get(path, { config: { role: 'public' } }, async (request, reply) => {
      const { headers, body } = await ASSETS.token.find(request.raw);
      return reply.headers(headers).send(body);
    });
  }
  const { createSession, endSession } = SESSION_OPERATIONS;
  app.post('/v1/sessions', { config: { role: createSession.role } }, async (request, reply) => {
    const principal = principalOf(request);
    // A session must end with a token, so neither another session nor the admin socket can create one.
    if (principal.via !== 'token') {
      throw new ArchipelagoError('forbidden', 'only a bearer token can create a session', {
        hint: 'sign in with a token on the TCP listener, or run `archipelago dashboard`',
      });
    }
    return reply.status(createSession.status).send(sessions.create(principal, request.headers));
  });
  app.delete('/v1/sessions/current', { config: { role: endSession.role } }, async (request, reply) => {
    sessions.signOut(request.headers, reply.raw);
    return {};
  });
}
