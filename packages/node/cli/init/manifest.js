'use strict';

// `npm install` has written a package.json before `init` can run. So we add to that file, as npm does.

/** `npm init` writes this as the script `test`. */
const NO_TEST = 'echo "Error: no test specified" && exit 1';

/**
 * Adds our scripts and dependencies to the user's package.json. The user's versions stay.
 * @type {(theirs: string, ours: string) => string}
 */
function mergeManifests(theirs, ours) {
  const [merged, wanted] = [parse(theirs), JSON.parse(ours)];
  if (merged.scripts?.test === NO_TEST) delete merged.scripts.test;
  for (const [name, script] of Object.entries(wanted.scripts ?? {})) {
    if ((merged.scripts?.[name] ?? script) !== script) throw new Error(`init never overwrites scripts, and package.json already has a script "${name}": name a new folder`);
  }
  const installed = { ...merged.devDependencies, ...merged.dependencies };
  for (const section of ['scripts', 'dependencies', 'devDependencies']) {
    for (const [name, value] of Object.entries(wanted[section] ?? {})) {
      // The copy in vendor takes the place of the file that the user has installed, which may be outside of the project.
      if (section === 'scripts' || !installed[name] || value.startsWith('file:')) (merged[section] ??= {})[name] = value;
    }
  }
  return `${JSON.stringify({ name: wanted.name, private: true, ...merged }, null, /^[ \t]+/m.exec(theirs)?.[0] ?? 2)}\n`;
}

/** @type {(text: string) => any} */
function parse(text) {
  try {
    return { ...JSON.parse(text) };
  } catch {
    // The parser's error quotes the text, which may have a URL with a password.
    throw new Error('package.json is not valid JSON: fix it, or name a new folder');
  }
}

module.exports = { mergeManifests };
