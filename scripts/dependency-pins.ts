/**
 * `npm install --global` ignores the lock file, so package.json repeats its versions. Direct dependencies are exact,
 * and indirect ones are listed in `optionalDependencies`. The alternatives fail: npm ignores a shrinkwrap in an
 * archive, and a git URL can only be bundled by a `prepare` script, which breaks global installs in npm 9 to 11.
 */
type Versions = Record<string, string>;

export interface Manifest {
  readonly dependencies: Versions;
  readonly optionalDependencies: Versions;
}

type Lock = Readonly<
  Record<
    string,
    { readonly version?: string; readonly dev?: boolean; readonly devOptional?: boolean; readonly optional?: boolean }
  >
>;

/** The Node builds are the only optional dependencies that are not pins. */
export function withoutPins({ dependencies, optionalDependencies }: Manifest): Manifest {
  return {
    dependencies,
    optionalDependencies: Object.fromEntries(
      Object.entries(optionalDependencies).filter(([name]) => name.startsWith('node-linux-')),
    ),
  };
}

export function withPins(manifest: Manifest, lock: Lock): Manifest {
  const { dependencies, optionalDependencies } = withoutPins(manifest);
  // A package that only its own pin requires is optional in the lock file, and loses the pin here.
  const indirect = Object.entries(lock)
    .filter(
      ([path, { dev, devOptional, optional }]) =>
        path.lastIndexOf('node_modules/') === 0 && !dev && !devOptional && !optional,
    )
    .map(([path]) => path.slice('node_modules/'.length))
    .filter((name) => !(name in dependencies));
  const pin = (names: string[]) =>
    Object.fromEntries(
      names.sort((a, b) => a.localeCompare(b, 'en')).map((name) => [name, lock[`node_modules/${name}`]!.version!]),
    );
  return {
    dependencies: pin(Object.keys(dependencies)),
    optionalDependencies: pin([...Object.keys(optionalDependencies), ...indirect]),
  };
}
