/** The rules that keep the contract the only declaration of the admin API. */
import { execFileSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, expectTypeOf, it } from 'vitest';
import { OPERATIONS } from '../../src/api/admin.ts';
import type { AdminHandlers } from '../../src/api/handlers.ts';
import type { ClusterAccess } from '../../src/cluster/cluster-access.ts';
import { ROUTES } from '../../src/gateway/admin/routes.ts';
import { type AdminOptions, adminHandlers } from '../../src/node/control/handlers.ts';

const SOURCE = join(import.meta.dirname, '../../src');

it('no TypeScript file outside src/api spells an admin route', () => {
  const prefixes = [...new Set(ROUTES.map(({ path }) => path.split('/').slice(0, 3).join('/')))];
  const spellsRoute = (file: string) => {
    const text = readFileSync(join(SOURCE, file), 'utf8');
    return prefixes.some((prefix) => text.includes(prefix));
  };
  const files = globSync('**/*.{ts,tsx}', { cwd: SOURCE }).filter(spellsRoute);
  expect(files).toContain('api/volumes/volumes.ts');
  // The object gateway and Kubernetes have routes of the same form.
  expect(files.filter((file) => !file.startsWith('api/')).sort()).toEqual([
    'gateway/files/web/session.ts',
    'integrations/kubernetes/api.ts',
  ]);
});

it('the client and the contract load no package, in particular not zod', () => {
  const script = `
    import { registerHooks } from 'node:module';
    registerHooks({ load: (url, context, next) => (console.log(url), next(url, context)) });
    await import(${JSON.stringify(join(SOURCE, 'api/client/client.ts'))});`;
  const loaded = execFileSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8' });
  expect(loaded).toContain('api/volumes/volumes.ts');
  expect(loaded).not.toContain('node_modules');
});

it('every operation has a handler, and a missing one is a type error', () => {
  const handlers = adminHandlers({} as ClusterAccess, {} as AdminOptions);
  expect(Object.keys(handlers).sort()).toEqual(Object.keys(OPERATIONS).sort());
  expectTypeOf<Omit<AdminHandlers, 'identity'>>().not.toExtend<AdminHandlers>();
});

it('every route is unique, and has a schema for exactly its path parameters', () => {
  expect(new Set(ROUTES.map(({ method, path }) => `${method} ${path}`)).size).toBe(ROUTES.length);
  for (const { id, path, inputSchemas } of ROUTES) {
    const names = [...path.matchAll(/:(\w+)/g)].map(([, name]) => name);
    expect(Object.keys(inputSchemas().params.toJSONSchema().properties ?? {}), id).toEqual(names);
  }
});
