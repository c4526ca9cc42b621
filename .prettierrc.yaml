# tests/tools/tidy/format-js applies this to all JavaScript.
printWidth: 120
embeddedLanguageFormatting: "off"
