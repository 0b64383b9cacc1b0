/**
 * The dependencies that the Debian package bundles, in CycloneDX. `npm sbom --omit=dev` cannot list them: it also omits
 * each production package that a development tool needs.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Dependency, lockedDependencies, NODE_BINARY } from '../package/dependencies.ts';
import type { Build } from './plan.ts';

export function writeSbom({ source, directory, version }: Build): void {
  const components = new Map(
    lockedDependencies(source)
      .map(componentOf)
      .map((each) => [each.purl, each]),
  );
  const sbom = {
    bomFormat: 'CycloneDX',
    specVersion: '1.5',
    version: 1,
    metadata: { component: { type: 'application', name: 'archipelago', version } },
    components: [...components.values()],
  };
  writeFileSync(join(directory, `archipelago-${version}.cdx.json`), `${JSON.stringify(sbom, null, 2)}\n`);
}

function componentOf({ path, version, license }: Dependency) {
  const name = path.split('node_modules/').at(-1)!;
  return {
    type: 'library',
    name,
    version,
    purl: `pkg:npm/${name.replace('@', '%40')}@${version}`,
    // Advisories name Node.js itself, and not its npm package.
    ...(NODE_BINARY.startsWith(`${path}/`) && { cpe: `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*` }),
    licenses: [{ expression: license }],
  };
}
