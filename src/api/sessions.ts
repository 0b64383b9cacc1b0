/**
 * Browser sessions. The listener that a browser connects to keeps them, so these operations have no handler in the node
 * and are not part of `OPERATIONS`.
 */
import { timestamp } from './fields.ts';
import type { Infer, Operations, Zod } from './operation.ts';
import { ROLES } from './roles.ts';

export type SessionView = Infer<typeof sessionView>;
const sessionView = (z: Zod) =>
  z.object({
    secret: z.string().describe('the value for the header X-Archipelago-Session'),
    name: z.string().describe('the name of the token'),
    role: z.enum(ROLES),
    expiresAt: timestamp(z),
  });

export const SESSION_OPERATIONS = {
  createSession: {
    route: 'POST /v1/sessions',
    summary: 'Exchange the bearer token for a browser session on this node',
    role: 'reader',
    status: 201,
    response: sessionView,
  },
  endSession: {
    route: 'DELETE /v1/sessions/current',
    summary: 'End the session of this request, and its open streams',
    role: 'reader',
    response: (z) => z.object({}),
  },
} as const satisfies Operations;
