import { expect, it, vi } from 'vitest';
import type { Zod } from '../../../src/api/operation.ts';
import { createRoute, parseInput } from '../../../src/gateway/admin/routes.ts';

it('instantiates the schemas of a request at the first request, and needs none for the response', () => {
  const [body, response] = [vi.fn((z: Zod) => z.int()), vi.fn((z: Zod) => z.int())];
  const route = createRoute('identity', { route: 'POST /v1/numbers', summary: '', body, response });
  expect(body).not.toHaveBeenCalled();
  for (const number of [1, 2]) expect(parseInput(route, { params: {}, query: {}, body: number }).body).toBe(number);
  expect(body).toHaveBeenCalledOnce();
  expect(response).not.toHaveBeenCalled();
});
