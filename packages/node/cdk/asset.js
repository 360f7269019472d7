'use strict';

// The code of the functions that migrate and prune: this package, and the app's own driver for Postgres. Copying needs no bundler.

const { AssetHashType, DockerImage } = require('aws-cdk-lib');
const { Code } = require('aws-cdk-lib/aws-lambda');
const { builtin } = require('../core/ground/builtin');

/** @type {typeof import('node:fs')} */
const fs = builtin('node:fs');
/** @type {typeof import('node:path')} */
const path = builtin('node:path');
/** @type {typeof import('node:module')} */
const { createRequire } = builtin('node:module');

const PACKAGE = path.dirname(__dirname);
const DRIVERS = ['pg', 'postgres'];

/** @param {string} options Source code. */
const entryWith = (options) => `const { migrateHandler, pruneHandler } = require('lambda-inbox/functions');

exports.migrate = migrateHandler(${options});
exports.prune = pruneHandler();
`;

/** @type {(migrateOptions: string) => Code} */
function codeAsset(migrateOptions) {
  const entry = entryWith(migrateOptions);
  const driver = findDriver();
  /** @param {string} output */
  const tryBundle = (output) => {
    fs.writeFileSync(path.join(output, 'index.js'), entry);
    copyFolder(PACKAGE, path.join(output, 'node_modules/lambda-inbox'), ['cdk', 'cli', 'testing']);
    copyPackage(driver, output, []);
    return true;
  };
  // CDK demands an image, and never starts it. It reuses a bundle whose options are equal, so `environment` tells two scripts apart.
  const bundling = { image: DockerImage.fromRegistry('unused'), environment: { entry }, local: { tryBundle } };
  return Code.fromAsset(PACKAGE, { assetHashType: AssetHashType.OUTPUT, bundling });
}

/** @typedef {{ name: string, folder: string }} Installed */

/** @returns {Installed} */
function findDriver() {
  for (const from of [process.cwd(), PACKAGE]) {
    const driver = DRIVERS.map((name) => findPackage(name, from)).find(Boolean);
    if (driver) return driver;
  }
  throw new Error(
    'InboxConsumer needs a Postgres driver for its migrate and prune functions: run `npm install pg` in the folder that contains cdk.json',
  );
}

/**
 * Looks where Node would. `require.resolve` cannot, because packages may hide their package.json.
 * @type {(name: string, from: string) => Installed | undefined}
 */
function findPackage(name, from) {
  const places = createRequire(path.join(from, 'index.js')).resolve.paths(name) ?? [];
  const folder = places.map((place) => path.join(place, name)).find((it) => fs.existsSync(path.join(it, 'package.json')));
  // pnpm links a package, and keeps its dependencies beside the link's target.
  return folder ? { name, folder: fs.realpathSync(folder) } : undefined;
}

/**
 * Each package gets its dependencies below itself, so two versions of one never meet.
 * @type {(installed: Installed, into: string, above: string[]) => void}
 */
function copyPackage({ name, folder }, into, above) {
  if (above.includes(folder)) return;
  const copy = path.join(into, 'node_modules', name);
  copyFolder(folder, copy, []);
  const { dependencies = {} } = JSON.parse(fs.readFileSync(path.join(folder, 'package.json'), 'utf8'));
  for (const needed of Object.keys(dependencies)) {
    const dependency = findPackage(needed, folder);
    if (!dependency) throw new Error(`${name} needs ${needed}, which is not installed: install the app's packages again`);
    copyPackage(dependency, copy, [...above, folder]);
  }
}

/** @type {(from: string, to: string, without: string[]) => void} */
function copyFolder(from, to, without) {
  const skipped = ['node_modules', ...without].map((name) => path.join(from, name));
  fs.cpSync(from, to, { recursive: true, dereference: true, filter: (file) => !skipped.includes(file) });
}

module.exports = { codeAsset };
