/** /usr/share/doc/archipelago/copyright, with the license of every bundled package. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Dependency, isLicenseFile, runtimeFiles } from './dependencies.ts';

const INTRODUCTION = `Archipelago

Copyright The Archipelago maintainers.
Licensed under the Apache License, Version 2.0. On Debian systems its text is in
/usr/share/common-licenses/Apache-2.0.

The package bundles Node.js and the npm packages below in /usr/lib/archipelago.
A package that offers Apache-2.0 as one of several licenses is distributed under
Apache-2.0.
`;

/** Debian policy asks for a reference in place of this text. Some copies lack its last line. */
const APACHE_TEXT =
  /^\s*Apache License\s+Version 2\.0, January 2004[\s\S]*?(END OF TERMS AND CONDITIONS|liability\.(?!\s*\S))/gm;

export function renderCopyright(root: string, dependencies: readonly Dependency[]): string {
  const packagesByText = new Map<string, string[]>();
  for (const dependency of dependencies) {
    // The package with esbuild's program has its license file in the main package.
    const licensed = { ...dependency, path: dependency.path.replace(/@esbuild\/.+/, 'esbuild') };
    const text = runtimeFiles(root, licensed)
      .filter(isLicenseFile)
      .map((file) =>
        readFileSync(join(root, file), 'utf8')
          .replaceAll('\r', '')
          .replaceAll(APACHE_TEXT, 'See /usr/share/common-licenses/Apache-2.0.')
          .trim(),
      )
      .join('\n\n');
    const { path, version, license } = dependency;
    packagesByText.set(text, [...(packagesByText.get(text) ?? []), `${path} ${version} (${license})`]);
  }
  const sections = [...packagesByText].map(
    ([text, packages]) => `${packages.join('\n')}\n\n${text || 'These packages include no license file.'}\n`,
  );
  return [INTRODUCTION, ...sections].join(`\n${'='.repeat(79)}\n`);
}
