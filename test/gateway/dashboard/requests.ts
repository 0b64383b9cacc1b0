/** Credentials as headers, and a response that stays open. */
import { expect } from 'vitest';

export const bearer = (token: string) => ({ authorization: `Bearer ${token}` });
export const withSession = (secret: string) => ({ 'x-archipelago-session': secret });

/** Starts an import, and resolves once its first line has arrived. */
export async function openImport(url: string, headers: Record<string, string>, name: string) {
  const response = await fetch(`${url}/v1/imports`, {
    method: 'POST',
    headers: { ...headers, 'content-type': 'application/json' },
    body: JSON.stringify({ name, size: 1 << 20 }),
  });
  expect(response.status).toBe(201);
  const reader = response.body!.getReader();
  expect((await reader.read()).value?.at(-1)).toBe(0x0a);
  // A destroyed connection rejects the read.
  return { closed: reader.read().catch(() => null), close: () => reader.cancel() };
}
