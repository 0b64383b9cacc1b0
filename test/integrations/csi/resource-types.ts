/** Validates Kubernetes resources against the types of the API. */
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { runToEnd } from '../../../chaos/process/programs.ts';

const ROOT = join(import.meta.dirname, '../../..');

export interface Resource {
  readonly apiVersion: string;
  readonly kind: string;
  readonly [key: string]: unknown;
}

/** Renders them as a TypeScript program that fails to compile if Kubernetes would reject a key or value. */
function programOf(resources: readonly Resource[]): string {
  return resources
    .map((resource, index) => {
      const [version = '', group = 'core'] = resource.apiVersion.split('/').reverse();
      return (
        `export const r${index}: import('kubernetes-types/${group.split('.')[0]}/${version}').${resource.kind} = ` +
        `${JSON.stringify(resource)};\n`
      );
    })
    .join('');
}

/** Returns the compiler's complaints, if any. */
export async function problemsOf(resources: readonly Resource[]): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'manifests-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
  const program = join(directory, 'manifests.ts');
  writeFileSync(program, programOf(resources));
  const options = [
    '--noEmit',
    '--strict',
    '--skipLibCheck',
    '--module',
    'esnext',
    '--moduleResolution',
    'bundler',
    '--types',
    '',
  ];
  return (await runToEnd(join(ROOT, 'node_modules/.bin/tsc'), [...options, program], { directory })).stdout;
}
