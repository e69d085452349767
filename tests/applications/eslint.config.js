const js = require('@eslint/js')

const globals = { fetch: 'readonly', process: 'readonly', URLSearchParams: 'readonly' }

module.exports = [js.configs.recommended, { languageOptions: { sourceType: 'commonjs', globals } }]
