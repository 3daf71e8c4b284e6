import { dirname, join, relative, sep } from 'node:path'
import js from '@eslint/js'
import { defineConfig, globalIgnores } from 'eslint/config'
import tseslint from 'typescript-eslint'
import { mayImport } from './tools/check/layers.mjs'

/** Every exported name needs a doc comment, not only those that the package exports. */
const documentedExportsRule = {
  meta: { type: 'suggestion', messages: { missing: 'Exported names need a doc comment.' }, schema: [] },
  create(context) {
    return {
      'ExportNamedDeclaration[declaration]'(node) {
        const above = context.sourceCode.getCommentsBefore(node).at(-1)
        // An overloaded function is documented above its first signature.
        const isImplementation = node.declaration.type === 'FunctionDeclaration' && isOverload(previous(node))
        const hasDocComment = above?.type === 'Block' && above.value.startsWith('*')
        if (!hasDocComment && !isImplementation) context.report({ node, messageId: 'missing' })
      },
    }
  },
}

function previous(node) {
  const siblings = node.parent.body
  return siblings[siblings.indexOf(node) - 1]
}

function isOverload(node) {
  return node?.declaration?.type === 'TSDeclareFunction'
}

/**
 * An ESLint rule that forbids a lower layer of src/ from importing a higher one. See tools/check/layers.mjs
 * and docs/architecture.md.
 */
const layers = {
  meta: {
    type: 'problem',
    messages: {
      up: '{{from}} may not import {{to}}: imports must point to a lower layer (tools/check/layers.mjs).',
    },
    schema: [],
  },
  create(context) {
    const file = relativeToSrc(context.filename)
    const check = (node, typeOnly = false) => {
      const specifier = node.source?.value
      if (typeof specifier !== 'string' || !specifier.startsWith('.')) return
      const target = relativeToSrc(join(dirname(context.filename), specifier.replace(/\.js$/, '.ts')))
      if (!mayImport(file, target, typeOnly))
        context.report({ node, messageId: 'up', data: { from: file, to: target } })
    }
    return {
      ImportDeclaration: (node) => check(node, isTypeOnly(node)),
      ExportNamedDeclaration: (node) => check(node, node.exportKind === 'type'),
      ExportAllDeclaration: (node) => check(node),
      ImportExpression: (node) => check(node),
      TSImportType: (node) => check(node, true),
    }
  },
}

/**
 * An ESLint rule that allows a field to be assigned only by its own object, or in the file that declares the
 * field.
 */
const oneOwnerRule = {
  meta: {
    type: 'problem',
    messages: {
      notOwner: '{{field}} is declared in {{owner}}. Change it through a function or method of that file.',
    },
    schema: [],
  },
  create(context) {
    const check = (node) => {
      if (node.type !== 'MemberExpression' || node.computed || node.object.type === 'ThisExpression') return
      const symbol = context.sourceCode.parserServices.getSymbolAtLocation(node.property)
      const owner = relativeToSrc(symbol?.declarations?.[0]?.getSourceFile().fileName ?? context.filename)
      if (owner !== relativeToSrc(context.filename) && !owner.startsWith('..'))
        context.report({ node, messageId: 'notOwner', data: { field: node.property.name, owner } })
    }
    return {
      AssignmentExpression: ({ left }) => check(left),
      UpdateExpression: ({ argument }) => check(argument),
    }
  },
}

const src = join(import.meta.dirname, 'src')

function relativeToSrc(path) {
  return relative(src, path).split(sep).join('/')
}

function isTypeOnly({ importKind, specifiers }) {
  if (importKind === 'type') return true
  return specifiers.length > 0 && specifiers.every((specifier) => specifier.importKind === 'type')
}

/**
 * Forbids `files` from importing Redis client libraries. Types may still be imported from `allowedLibraries`.
 */
function restrictClientImports(files, allowedLibraries) {
  const paths = ['ioredis', 'ioredis5', 'redis', 'redis5', '@redis/client', '@valkey/valkey-glide'].map(
    (name) => ({
      name,
      message: 'Import a client library only as a type, and only in its own adapter.',
      allowTypeImports: allowedLibraries.includes(name),
    }),
  )
  return { files, rules: { '@typescript-eslint/no-restricted-imports': ['error', { paths }] } }
}

/**
 * Returns the import rules for the Redis client adapter in `folder`. The adapter may import only types from
 * `allowedLibraries`, because its connect.ts receives the loaded library as an argument.
 */
function configureAdapterImports(folder, allowedLibraries) {
  const path = `src/stores/redis/clients/${folder}`
  return { ...restrictClientImports([`${path}/*.ts`], allowedLibraries), ignores: [`${path}/connect.ts`] }
}

export default defineConfig(
  globalIgnores(['dist/', 'cli/dist/', 'docs/', 'build/', 'coverage/', '.cache/', 'bench/results/']),
  js.configs.recommended,
  {
    files: ['**/*.ts'],
    extends: [tseslint.configs.strictTypeChecked],
    languageOptions: { parserOptions: { projectService: true, tsconfigRootDir: import.meta.dirname } },
    rules: {
      '@typescript-eslint/consistent-type-imports': 'error',
      '@typescript-eslint/explicit-function-return-type': ['error', { allowExpressions: true }],
      '@typescript-eslint/no-confusing-void-expression': ['error', { ignoreArrowShorthand: true }],
      '@typescript-eslint/prefer-readonly': 'error',
      // Vitest requires an object pattern even if a hook uses nothing from its context.
      'no-empty-pattern': ['error', { allowObjectPatternsAsParameters: true }],
      '@typescript-eslint/restrict-template-expressions': ['error', { allowNumber: true }],
      '@typescript-eslint/switch-exhaustiveness-check': [
        'error',
        { considerDefaultExhaustiveForUnions: true },
      ],
    },
  },
  {
    files: ['src/**/*.ts', 'cli/src/**/*.ts'],
    plugins: {
      holdfast: { rules: { 'documented-exports': documentedExportsRule, layers, 'one-owner': oneOwnerRule } },
    },
    rules: {
      'holdfast/documented-exports': 'error',
      'max-lines': ['error', { max: 400, skipBlankLines: true, skipComments: true }],
      'max-lines-per-function': ['error', { max: 60, skipBlankLines: true, skipComments: true }],
      'max-params': ['error', 3],
      '@typescript-eslint/consistent-type-assertions': [
        'error',
        { assertionStyle: 'as', objectLiteralTypeAssertions: 'never' },
      ],
    },
  },
  { files: ['src/**/*.ts'], rules: { 'holdfast/layers': 'error', 'holdfast/one-owner': 'error' } },
  {
    files: ['src/**/*.ts'],
    ignores: ['src/util/clock.ts'],
    rules: {
      'no-restricted-globals': ['error', 'setTimeout', 'setInterval', 'performance'],
      'no-restricted-properties': [
        'error',
        { object: 'Date', property: 'now', message: 'Read the time from src/util/clock.ts.' },
      ],
    },
  },
  // These files load optional client libraries with require() if import() is unavailable: see
  // src/util/client-library.ts.
  {
    files: ['src/stores/redis/clients/connect.ts', 'src/stores/sql/clients/packages.ts'],
    rules: { '@typescript-eslint/no-require-imports': 'off' },
  },
  // This file is generated.
  { files: ['src/stores/redis/scripts.ts'], rules: { 'max-lines': 'off' } },
  restrictClientImports(['src/**/*.ts'], []),
  configureAdapterImports('ioredis', ['ioredis']),
  configureAdapterImports('node-redis', ['redis', '@redis/client']),
  {
    files: [
      'test/**/*.ts',
      'safety/**/*.ts',
      'bench/**/*.ts',
      'demo/**/*.ts',
      'examples/**/*.ts',
      '*.config.ts',
    ],
    rules: {
      'max-lines': ['error', { max: 600, skipBlankLines: true, skipComments: true }],
      '@typescript-eslint/explicit-function-return-type': 'off',
      // Shared suites await values that are promises in only some implementations.
      '@typescript-eslint/await-thenable': 'off',
      '@typescript-eslint/require-await': 'off',
    },
  },
  {
    files: ['**/*.mjs', '**/*.js', '**/*.cjs'],
    languageOptions: {
      globals: {
        console: 'readonly',
        process: 'readonly',
        setTimeout: 'readonly',
        clearTimeout: 'readonly',
        performance: 'readonly',
        URL: 'readonly',
      },
    },
  },
)
