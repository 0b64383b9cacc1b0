/** Runs the commands of the workflow's signing job, in a checkout without dependencies. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { VERSION } from '../../../src/daemon/version.ts';
import { requireTools } from '../../support/tools.ts';
import { atTestEnd } from '../support/processes.ts';
import { Maintainer } from '../support/release.ts';

const { steps } = parse(readFileSync('.github/workflows/release.yml', 'utf8')).jobs.sign;
const SIGN: string = steps.find(({ name }: { name?: string }) => name === 'Sign the release').run;
const DEB = `archipelago_${VERSION}_all.deb`;
const OTHERS = [`archipelago-${VERSION}.cdx.json`, `archipelago-image-${VERSION}-amd64.tar.gz`];

requireTools(['apt-ftparchive', 'dpkg-deb', 'git', 'gpg'])('the signing job', () => {
  it('signs the files of its version, keeps earlier packages, and refuses any other file', async () => {
    const maintainer = await Maintainer.create(atTestEnd);
    const key = await maintainer.createKey('releases');
    await maintainer.run(`rm node_modules
      build() { # DIRECTORY VERSION
        mkdir -p $1 tree/DEBIAN; chmod 755 tree/DEBIAN
        printf 'Package: archipelago\\nVersion: %s\\nArchitecture: all\\n' $2 >tree/DEBIAN/control
        dpkg-deb --build tree $1
      }
      build dist/earlier/v0.0.1 0.0.1; build dist/unsigned ${VERSION}
      (cd dist/earlier/v0.0.1; sha256sum *.deb >SHA256SUMS; gpg --armor --detach-sign SHA256SUMS)
      cd dist/unsigned; touch ${OTHERS.join(' ')}`);
    const sign = () =>
      maintainer.run(`SIGNING_KEY=$(gpg --armor --export-secret-keys) FINGERPRINT=${key} RUNNER_TEMP=$(mktemp -d)
        PATH=$(dirname ${process.execPath}):$PATH
        trap 'gpgconf --kill all' EXIT
        ${SIGN}`);

    for (const [name, create] of [
      [`archipelago-${VERSION}.tgz`, 'ln -s ../../package.json'],
      ['archipelago_0.0.1_all.deb', 'touch'],
      ['SHA256SUMS.asc', 'touch'],
    ]) {
      await maintainer.run(`${create} dist/unsigned/${name}`);
      await expect(sign()).rejects.toThrow(`dist/unsigned/${name} is not a file of an unsigned release`);
      await maintainer.run(`rm dist/unsigned/${name}; test ! -e dist/release`);
    }

    await sign();
    const inRelease = (script: string) => maintainer.run(`cd dist/release; ${script}`);
    const verified = await inRelease('gpg --verify SHA256SUMS.asc SHA256SUMS; sha256sum --check SHA256SUMS');
    expect(verified.match(/.+(?=: OK)/g)).toEqual([...OTHERS, 'archipelago.asc', DEB]);
    const index = await inRelease('gpg --verify apt/InRelease; cat apt/Packages');
    expect(index.match(/(?<=^Version: ).*/gm)?.sort()).toEqual(['0.0.1', VERSION]);
  });
});
